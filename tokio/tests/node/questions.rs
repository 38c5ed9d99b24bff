//! Tests questions and messages between tasks.

use std::sync::Arc;
use std::time::Duration;

use bruit::testing::Network;
use bruit::{Question, QuestionError, Unanswered};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::PATIENCE;

#[tokio::test]
async fn many_tasks_ask_at_once() {
    let network = Network::new();
    let a = Arc::new(bruit_tokio::start(network.builder("a")).await.expect("it starts"));
    let b = bruit_tokio::start(network.builder("b")).await.expect("it starts");
    let mut questions = b.answer("echo").await.expect("a new topic");
    let answering = tokio::spawn(async move {
        while let Some(asked) = questions.next().await {
            let payload = asked.payload().to_vec();
            asked.reply(payload).expect("the node runs");
        }
    });
    let met = async {
        while !(a.joined().await && b.joined().await && a.members().len() == 2) {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, met).await.expect("the nodes meet");

    let mut tasks = JoinSet::new();
    for i in 0..500_usize {
        let a = Arc::clone(&a);
        tasks.spawn(async move {
            let payload = vec![i as u8; if i % 100 == 0 { 65_536 } else { i }];
            let mut answers = a.ask(Question::new("echo", &payload).to("b").timeout(PATIENCE)).await.expect("room");
            assert_eq!(answers.next().await.map(|answer| answer.result), Some(Ok(payload)));
            assert_eq!((answers.next().await, answers.remaining()), (None, 0));
        });
    }
    tasks.join_all().await;

    let sent = tokio::spawn(async move {
        [a.send("b", "echo", "x").await, a.send("b", "other", "x").await, a.send("c", "echo", "x").await]
    });
    let refused = Err(QuestionError::Unanswered(Unanswered::NoHandler));
    assert_eq!(sent.await.expect("no panic"), [Ok(()), refused, Err(QuestionError::UnknownMember)]);
    b.shutdown(PATIENCE).await;
    answering.await.expect("the reader ends with its node");
}
