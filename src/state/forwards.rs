//! Passes calls of the node and of the checkpoints on to the one mechanism that answers them. The documentation is there.

use super::States;
use crate::wire::Writer;

impl States {
    pub(crate) fn write_survey_of_logs(&self, nonce: u32, writer: &mut Writer<'_>) {
        self.survey.write_question_of_logs(nonce, writer);
    }
}
