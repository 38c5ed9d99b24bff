//! Questions, their answers and messages to one member, for a node with a thread and for a core.

use std::collections::BTreeMap;
use std::ffi::{c_char, c_int, c_void};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::net::{Answers, Asked, Questions};
use engine::{Name, QUESTION_PAYLOAD_MAX, Question, QuestionError, QuestionEvent, QuestionId, Topic, Unanswered};

use crate::arguments::{bytes, optional_text, store, text, value, value_mut};
use crate::event::{BRUIT_NAME_SIZE, array};
use crate::failure::{bruit_status, caught, fail, status};
use crate::node::{bruit_node, duration};
use crate::room::Room;
use crate::sans_io::{bruit_core, with};
use bruit_question_kind::{BRUIT_ANSWERED, BRUIT_ASKED, BRUIT_MESSAGE};
use bruit_status::{BRUIT_BUSY, BRUIT_ENDED, BRUIT_INVALID, BRUIT_NO_ANSWER, BRUIT_REFUSED, BRUIT_TIMEOUT};

/// The size of a buffer that holds every question and every answer, with a zero byte after it.
pub const BRUIT_PAYLOAD_SIZE: usize = 65537;
const _: () = assert!(BRUIT_PAYLOAD_SIZE == QUESTION_PAYLOAD_MAX + 1);

/// A question. Only the topic is needed. Without `to`, `tags` and `zone`, it is for all members, the asker included.
#[repr(C)]
pub struct bruit_question {
    /// The topic.
    pub topic: *const c_char,
    /// The payload.
    pub data: *const c_void,
    /// The length of the payload: at most 65536.
    pub len: usize,
    /// The name of the only member to ask.
    pub to: *const c_char,
    /// The tags that a member must have, with one KEY=VALUE in each line.
    pub tags: *const c_char,
    /// The zone in which a member must be.
    pub zone: *const c_char,
    /// How long to wait for answers; 0 stands for 5000.
    pub timeout_ms: u32,
    /// 1 for a message: its empty answer is sent as soon as the receiving program takes it.
    pub is_message: u32,
}

/// The kinds of bruit_question_event. All but the first two are the outcome of a question at one member.
#[repr(C)]
#[derive(Clone, Copy)]
pub enum bruit_question_kind {
    /// A member asks this node. Reply or decline, at once or later.
    BRUIT_ASKED = 0,
    /// A member has sent a message, which needs no reply.
    BRUIT_MESSAGE = 1,
    /// The member has answered.
    BRUIT_ANSWERED = 2,
    /// The member has failed, left or restarted. It may have handled the question.
    BRUIT_MISSING_DEAD = 3,
    /// The member does not answer the topic.
    BRUIT_MISSING_NO_HANDLER = 4,
    /// The member had no room for the question.
    BRUIT_MISSING_BUSY = 5,
    /// Is never reported.
    BRUIT_MISSING_TOO_OLD = 6,
    /// The member has not answered in time, or has declined. It may have handled the question.
    BRUIT_MISSING_SILENT = 7,
}

/// A question for this node, or the outcome of one that it has asked. The payload goes to a buffer of the caller.
#[repr(C)]
pub struct bruit_question_event {
    /// The kind of the event.
    pub kind: bruit_question_kind,
    /// For an outcome, the number of members that are still to come. With 0, the question has ended.
    pub remaining: u32,
    /// For BRUIT_ASKED, the id for the reply. For an outcome at a core, the id that bruit_core_ask has given.
    pub id: u64,
    /// For a question or a message, the topic: see bruit_topic.
    pub topic: u64,
    /// For a question, the time for which the asker still waits, in nanoseconds.
    pub within_ns: u64,
    /// The length of the payload. If the buffer is not longer than this, the payload was cut.
    pub len: usize,
    /// The name of the other member.
    pub name: [c_char; BRUIT_NAME_SIZE],
}

impl bruit_question_event {
    /// Stored before an event is taken, so that a null pointer loses none.
    const EMPTY: Self =
        Self { kind: BRUIT_ASKED, remaining: 0, id: 0, topic: 0, within_ns: 0, len: 0, name: [0; BRUIT_NAME_SIZE] };

    fn new(kind: bruit_question_kind, (id, from): (u64, Name), payload: &[u8], data: &mut Room) -> Self {
        data.put(payload);
        Self { kind, remaining: 0, id, topic: 0, within_ns: 0, len: data.end(), name: array(from) }
    }

    fn of_outcome(source: (u64, Name), answer: Result<&[u8], Unanswered>, remaining: u32, data: &mut Room) -> Self {
        let kind = match answer {
            Ok(_) => BRUIT_ANSWERED,
            Err(Unanswered::Dead) => bruit_question_kind::BRUIT_MISSING_DEAD,
            Err(Unanswered::NoHandler) => bruit_question_kind::BRUIT_MISSING_NO_HANDLER,
            Err(Unanswered::Busy) => bruit_question_kind::BRUIT_MISSING_BUSY,
            Err(Unanswered::TooOld) => bruit_question_kind::BRUIT_MISSING_TOO_OLD,
            Err(_) => bruit_question_kind::BRUIT_MISSING_SILENT,
        };
        Self { remaining, ..Self::new(kind, source, answer.unwrap_or_default(), data) }
    }
}

/// The answers to one question of a bruit_node. It belongs to one thread at a time.
pub struct bruit_answers(Answers);

/// The questions on one topic of a bruit_node. Several threads may use it at the same time, except to free it.
pub struct bruit_questions {
    questions: Questions,
    topic: Topic,
    /// The last id that was given out, and the questions that wait for their replies.
    taken: Mutex<(u64, BTreeMap<u64, Asked>)>,
}

impl bruit_questions {
    fn taken(&self) -> MutexGuard<'_, (u64, BTreeMap<u64, Asked>)> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn failed(error: QuestionError) -> bruit_status {
    let status = match error {
        QuestionError::UnknownMember | QuestionError::NoMatch => bruit_status::BRUIT_NOT_FOUND,
        QuestionError::TooLong { .. } | QuestionError::TooManyTags => BRUIT_INVALID,
        QuestionError::NoRoom | QuestionError::Unanswered(Unanswered::Busy) => BRUIT_BUSY,
        QuestionError::Stalled | QuestionError::Unanswered(Unanswered::Silent | Unanswered::Dead) => BRUIT_NO_ANSWER,
        QuestionError::Stopped => BRUIT_ENDED,
        QuestionError::NoThread => bruit_status::BRUIT_SYSTEM,
        _ => BRUIT_REFUSED,
    };
    fail(status, error)
}

/// Returns the status of a wait that has brought nothing.
fn nothing(has_ended: bool) -> bruit_status {
    if has_ended {
        fail(BRUIT_ENDED, "nothing more will come")
    } else {
        fail(BRUIT_TIMEOUT, "nothing has come in time")
    }
}

/// Reads a question of the caller, without an allocation.
unsafe fn read<'a>(question: *const bruit_question) -> Result<Question<'a>, bruit_status> {
    // SAFETY: the caller passes null or a question, whose pointers are null or valid.
    let (raw, topic, payload, to, tags, zone) = unsafe {
        let raw = value("the question", question)?;
        let (topic, payload) = (text("the topic", raw.topic)?, bytes("the payload", raw.data, raw.len)?);
        let (to, tags) = (optional_text("the name", raw.to)?, optional_text("the tags", raw.tags)?);
        (raw, topic, payload, to, tags, optional_text("the zone", raw.zone)?)
    };
    let mut question =
        if raw.is_message == 0 { Question::new(topic, payload) } else { Question::message(topic, payload) };
    question = to.into_iter().fold(question, Question::to);
    question = zone.into_iter().fold(question, Question::in_zone);
    for line in tags.unwrap_or_default().lines().filter(|line| !line.is_empty()) {
        let no_pair = || fail(BRUIT_INVALID, format_args!("the tag {line:?} is not of the form KEY=VALUE"));
        let (key, value) = line.split_once('=').ok_or_else(no_pair)?;
        question = question.with_tag(key, value);
    }
    Ok(if raw.timeout_ms == 0 { question } else { question.timeout(Duration::from_millis(raw.timeout_ms.into())) })
}

/// Asks members, and stores at `answers` the object from which bruit_next_answer reads. Free that with
/// bruit_answers_free. Returns BRUIT_NOT_FOUND if the question selects nobody. Like all functions for the questions of a
/// bruit_node, this allocates memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_ask(
    node: *const bruit_node,
    question: *const bruit_question,
    answers: *mut *mut bruit_answers,
) -> bruit_status {
    // SAFETY: the caller passes null or valid pointers.
    status(|| unsafe {
        store("the place for the answers", answers, std::ptr::null_mut())?;
        let asked = value("the node", node)?.handle.ask(read(question)?).map_err(failed)?;
        store("the place for the answers", answers, Box::into_raw(Box::new(bruit_answers(asked))))
    })
}

/// Waits for the outcome at the next member. A negative timeout means no limit. Returns BRUIT_ENDED after the last one.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_next_answer(
    answers: *mut bruit_answers,
    timeout_ms: c_int,
    event: *mut bruit_question_event,
    data: *mut c_void,
    size: usize,
) -> bruit_status {
    // SAFETY: the caller passes null or valid pointers, and a buffer of this size.
    status(|| unsafe {
        let (answers, data) = (&mut value_mut("the answers", answers)?.0, &mut Room::new(data, size));
        store("the event", event, bruit_question_event::EMPTY)?;
        let answer = answers.next_within(duration(timeout_ms)).ok_or_else(|| nothing(answers.has_ended()))?;
        let (outcome, remaining) = (answer.result.as_deref().map_err(|reason| *reason), answers.remaining() as u32);
        store("the event", event, bruit_question_event::of_outcome((0, answer.from), outcome, remaining, data))
    })
}

/// Frees the answers, and cancels their question if it is still open. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_answers_free(answers: *mut bruit_answers) {
    // SAFETY: the caller passes null, or a result of `bruit_ask` that it does not use any more.
    unsafe { free(answers) }
}

/// Makes the node answer a topic, and stores at `questions` the object from which bruit_next_question reads. The node
/// answers the topic until bruit_questions_free.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_answer(
    node: *const bruit_node,
    topic: *const c_char,
    questions: *mut *mut bruit_questions,
) -> bruit_status {
    // SAFETY: the caller passes null or valid pointers.
    status(|| unsafe {
        store("the place for the questions", questions, std::ptr::null_mut())?;
        let topic = text("the topic", topic)?;
        let reader = value("the node", node)?.handle.answer(topic).map_err(failed)?;
        let reader = bruit_questions { questions: reader, topic: Topic::new(topic), taken: Mutex::default() };
        store("the place for the questions", questions, Box::into_raw(Box::new(reader)))
    })
}

/// Waits for the next question or message. A negative timeout means no limit. Returns BRUIT_ENDED if the node has ended.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_next_question(
    questions: *const bruit_questions,
    timeout_ms: c_int,
    event: *mut bruit_question_event,
    data: *mut c_void,
    size: usize,
) -> bruit_status {
    // SAFETY: the caller passes null or valid pointers, and a buffer of this size.
    status(|| unsafe {
        let (reader, data) = (value("the questions", questions)?, &mut Room::new(data, size));
        store("the event", event, bruit_question_event::EMPTY)?;
        let asked = reader.questions.next_within(duration(timeout_ms));
        let asked = asked.ok_or_else(|| nothing(reader.questions.has_ended()))?;
        let (last_id, waiting) = &mut *reader.taken();
        *last_id += 1;
        let kind = if asked.is_message() { BRUIT_MESSAGE } else { BRUIT_ASKED };
        let plain = bruit_question_event::new(kind, (*last_id, asked.from()), asked.payload(), data);
        let (topic, within_ns) = (reader.topic.as_u64(), asked.time_left().as_nanos() as u64);
        waiting.insert(*last_id, asked);
        waiting.retain(|_, asked| !asked.is_message() && !asked.time_left().is_zero());
        store("the event", event, bruit_question_event { topic, within_ns, ..plain })
    })
}

/// Answers the question with this id. Returns BRUIT_REFUSED if it needs no reply any more.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_reply(
    questions: *const bruit_questions,
    id: u64,
    data: *const c_void,
    len: usize,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or valid pointers, and `len` bytes.
        let (reader, answer) = unsafe { (value("the questions", questions)?, bytes("the answer", data, len)?) };
        if answer.len() > engine::QUESTION_PAYLOAD_MAX {
            // The question stays, so that the program can give a shorter answer.
            return Err(failed(QuestionError::TooLong { got: answer.len() }));
        }
        let asked = reader.taken().1.remove(&id);
        asked.ok_or(QuestionError::Over).and_then(|asked| asked.reply(answer)).map_err(failed)
    })
}

/// Tells the asker of the question with this id that no answer will come.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_decline(questions: *const bruit_questions, id: u64) -> bruit_status {
    // SAFETY: the caller passes null or a valid pointer.
    status(|| unsafe { value("the questions", questions) }.map(|reader| drop(reader.taken().1.remove(&id))))
}

/// Ends the answering of the topic, declines the questions that have no reply, and frees the object. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_questions_free(questions: *mut bruit_questions) {
    // SAFETY: the caller passes null, or a result of `bruit_answer` that no thread uses any more.
    unsafe { free(questions) }
}

/// Frees a box that was given to the caller, unless the pointer is null.
unsafe fn free<T>(boxed: *mut T) {
    if !boxed.is_null() {
        let _panic_is_reported = caught(|| {
            // SAFETY: the pointer comes from `Box::into_raw`, and nobody uses it any more.
            drop(unsafe { Box::from_raw(boxed) });
            Ok(())
        });
    }
}

/// Sends a message to one member, and waits up to 5 s until its program has taken it. After BRUIT_NO_ANSWER, the message
/// may have arrived all the same.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_send(
    node: *const bruit_node,
    name: *const c_char,
    topic: *const c_char,
    data: *const c_void,
    len: usize,
) -> bruit_status {
    // SAFETY: the caller passes null or valid pointers, and `len` bytes.
    status(|| unsafe {
        let (name, topic, payload) =
            (text("the name", name)?, text("the topic", topic)?, bytes("the payload", data, len)?);
        value("the node", node)?.handle.send(name, topic, payload).map_err(failed)
    })
}

/// Like bruit_ask, but stores the id of the question. bruit_core_question returns one outcome for each member. Returns
/// BRUIT_BUSY while other questions take the room.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_ask(
    core: *mut bruit_core,
    now: u64,
    question: *const bruit_question,
    id: *mut u64,
) -> bruit_status {
    // SAFETY: the caller passes null or valid pointers.
    status(|| unsafe {
        store("the id", id, 0)?;
        let question = read(question)?;
        store("the id", id, with(core, now, |node, now, _| node.ask(now, &question).map_err(failed))?.as_u64())
    })
}

/// Ends a question of this core early. There are no further events about it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_cancel(core: *mut bruit_core, now: u64, id: u64) -> bruit_status {
    // SAFETY: the caller passes null or a core.
    status(|| unsafe {
        with(core, now, |node, now, _| {
            node.cancel_question(now, QuestionId::from_u64(id));
            Ok(())
        })
    })
}

/// Makes the core answer a topic: bruit_core_question returns its questions.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_answer(core: *mut bruit_core, topic: *const c_char) -> bruit_status {
    // SAFETY: the caller passes null or a core, and null or a string.
    status(|| unsafe { with(core, 0, |node, _, _| node.answer(text("the topic", topic)?).map_err(failed)) })
}

/// Ends the answering of a topic.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_stop_answering(core: *mut bruit_core, topic: *const c_char) -> bruit_status {
    // SAFETY: the caller passes null or a core, and null or a string.
    status(|| unsafe { with(core, 0, |node, _, _| text("the topic", topic).map(|topic| node.stop_answering(topic))) })
}

/// Takes the next question for this core, or the next outcome of one that it has asked. Returns BRUIT_TIMEOUT if none is
/// waiting. Drain these after the datagrams, like the events.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_question(
    core: *mut bruit_core,
    now: u64,
    event: *mut bruit_question_event,
    data: *mut c_void,
    size: usize,
) -> bruit_status {
    // SAFETY: the caller passes null or valid pointers, and a buffer of this size.
    status(|| unsafe {
        store("the event", event, bruit_question_event::EMPTY)?;
        let data = &mut Room::new(data, size);
        let taken = with(core, now, |node, now, _| match node.poll_question(now) {
            Some(QuestionEvent::Asked { id, from, topic, payload, within, is_message, .. }) => {
                let kind = if is_message { BRUIT_MESSAGE } else { BRUIT_ASKED };
                let plain = bruit_question_event::new(kind, (id.as_u64(), from), payload, data);
                Ok(bruit_question_event { topic: topic.as_u64(), within_ns: within.as_nanos(), ..plain })
            }
            Some(QuestionEvent::Answered { id, from, answer, remaining, .. }) => {
                Ok(bruit_question_event::of_outcome((id.as_u64(), from), answer, remaining, data))
            }
            Some(_) | None => Err(fail(BRUIT_TIMEOUT, "no question and no answer is waiting")),
        });
        store("the event", event, taken?)
    })
}

/// Like bruit_reply. Returns BRUIT_BUSY while other answers take the room: try again after the next input.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_reply(
    core: *mut bruit_core,
    now: u64,
    id: u64,
    data: *const c_void,
    len: usize,
) -> bruit_status {
    // SAFETY: the caller passes null or a core, and `len` bytes.
    status(|| unsafe {
        let answer = bytes("the answer", data, len)?;
        with(core, now, |node, now, _| node.reply(now, QuestionId::from_u64(id), answer).map_err(failed))
    })
}

/// Like bruit_decline.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_decline(core: *mut bruit_core, now: u64, id: u64) -> bruit_status {
    // SAFETY: the caller passes null or a core.
    status(|| unsafe {
        with(core, now, |node, now, _| {
            node.decline(now, QuestionId::from_u64(id));
            Ok(())
        })
    })
}
