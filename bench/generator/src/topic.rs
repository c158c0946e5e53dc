//! Creates and deletes topics, and finds the leaders of their partitions.

use wire::messages::create_topics_request::CreatableTopic;
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::{CreateTopicsRequest, DeleteTopicsRequest, MetadataRequest};
use wire::{ApiKey, Str, Uuid};

use crate::Result;
use crate::connection::{Connection, check, retry};
use crate::options::Options;

const TIMEOUT_MS: i32 = 30_000;

/// The partitions of a topic that one broker leads.
pub(crate) struct Leader {
    pub(crate) address: String,
    pub(crate) topic_id: Uuid,
    pub(crate) partitions: Vec<i32>,
}

fn open(options: &Options) -> Result<(Connection, Str)> {
    let connection = Connection::open(&options.get::<String>("server")?)?;
    Ok((connection, Str::from(options.get::<String>("topic")?)))
}

pub(crate) fn create(options: &Options) -> Result<()> {
    let (mut connection, name) = open(options)?;
    let topic = CreatableTopic {
        name,
        num_partitions: options.get("partitions")?,
        replication_factor: options.get("replicas")?,
        ..Default::default()
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, ..Default::default() };
    retry(|| {
        let topics = connection.call(&request)?.topics;
        topics.iter().try_for_each(|topic| check(ApiKey::CreateTopics, topic.error_code))
    })
}

pub(crate) fn delete(options: &Options) -> Result<()> {
    let (mut connection, name) = open(options)?;
    let topic_names = vec![name];
    let request = DeleteTopicsRequest { topic_names, timeout_ms: TIMEOUT_MS, ..Default::default() };
    let topics = connection.call(&request)?.responses;
    topics.iter().try_for_each(|topic| check(ApiKey::DeleteTopics, topic.error_code))
}

pub(crate) fn leaders(options: &Options) -> Result<Vec<Leader>> {
    let (mut connection, name) = open(options)?;
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: Some(name), ..Default::default() }]),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    retry(|| {
        let response = connection.call(&request)?;
        let topic = response.topics.first().ok_or("the Metadata response has no topic")?;
        check(ApiKey::Metadata, topic.error_code)?;
        topic.partitions.iter().try_for_each(|it| check(ApiKey::Metadata, it.error_code))?;
        let leaders = response.brokers.iter().map(|broker| {
            let led = topic.partitions.iter().filter(|it| it.leader_id == broker.node_id);
            let mut partitions: Vec<i32> = led.map(|it| it.partition_index).collect();
            partitions.sort_unstable();
            let address = format!("{}:{}", broker.host, broker.port);
            Leader { address, topic_id: topic.topic_id, partitions }
        });
        Ok(leaders.filter(|leader| !leader.partitions.is_empty()).collect())
    })
}
