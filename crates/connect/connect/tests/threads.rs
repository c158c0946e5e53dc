//! How the threads of tasks are treated.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use connect::{Catalogue, ConnectorFile, Herder, Worker, WorkerSettings};
use connector::{
    Connector, Description, Error, Plugin, Report, Settings, Source, SourceOffsets, SourceTask,
};
use env::{Env, OsOptions};
use tokio::sync::oneshot;

/// A source that tells the niceness of its thread.
struct Niceness(Mutex<Option<oneshot::Sender<String>>>);

const DESCRIPTION: Description = Description {
    class: "test.Niceness",
    version: "1",
    title: "Niceness",
    summary: "It reads nothing.",
    ..Description::DEFAULT
};

#[async_trait]
impl Connector for Niceness {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    async fn test(&self, _: &Settings) -> Report {
        Report::default()
    }
}

#[async_trait]
impl Source for Niceness {
    async fn start(&self, _: Settings, _: SourceOffsets) -> Result<Box<dyn SourceTask>, Error> {
        if let Some(sender) = self.0.lock().expect("not poisoned").take() {
            sender.send(niceness()).expect("the test waits");
        }
        Err(Error::Failed("it has told all".to_owned()))
    }
}

/// The nineteenth field (proc(5)); the second one is a name in brackets.
fn niceness() -> String {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").expect("a thread");
    let (_, fields) = stat.rsplit_once(") ").expect("a name in brackets");
    fields.split(' ').nth(16).expect("the niceness").to_owned()
}

/// With a low priority a task stands still while other programs are busy: it wrote a tenth of the
/// records, and the worker seemed idle.
#[test]
fn tasks_are_as_urgent_as_their_worker() {
    let env = Env::os(&OsOptions::default()).unwrap();
    let (sender, told) = oneshot::channel();
    let own = env.clone();
    let found = env.block_on(async move {
        let source = Plugin::Source(Box::new(Niceness(Mutex::new(Some(sender)))));
        let settings = WorkerSettings::new(BTreeMap::new()).unwrap();
        let catalogue = Catalogue::new(vec![source], &[]);
        let worker = Worker::new(&own, String::new(), settings, catalogue).await.unwrap();
        let herder = Herder::start(&worker).await.unwrap();
        let file = r#"{"name": "n", "config": {"connector.class": "test.Niceness"}}"#;
        herder.put_file(ConnectorFile::read(file.as_bytes()).unwrap()).await.unwrap();
        let found = tokio::time::timeout(Duration::from_secs(60), told).await;
        herder.shut_down().await;
        found.unwrap().unwrap()
    });
    assert_eq!(found, niceness());
}
