//! The bare server: the system calls and the checksum that any broker needs, and little else.
//!
//! It has a thread per connection, and answers only what the load generator sends. It neither
//! decompresses nor validates records, and has no index files, producer state, sessions or timeouts.

mod output;
mod storage;
mod topic;

use std::collections::BTreeMap;
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use wire::messages::{
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsResponse, InitProducerIdResponse,
    MetadataRequest, MetadataResponse,
};
use wire::{Request, RequestHeader, Str, Uuid};

use crate::Result;
use crate::connection::Frames;
use crate::options::Options;
use output::Responder;
use storage::Kind;
use topic::Topic;

struct Server {
    port: u16,
    directory: PathBuf,
    storage: Kind,
    topics: Mutex<BTreeMap<Uuid, Arc<Topic>>>,
}

/// Prints the port, and serves until the process is killed.
pub(crate) fn serve(options: &Options) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let server = Arc::new(Server {
        port: listener.local_addr()?.port(),
        directory: options.get("directory")?,
        storage: options.get("storage")?,
        topics: Mutex::default(),
    });
    println!("{}", server.port);
    for stream in listener.incoming() {
        let (server, stream) = (Arc::clone(&server), stream?);
        std::thread::spawn(move || {
            if let Err(error) = server.serve_connection(stream) {
                eprintln!("closing a connection: {error}");
            }
        });
    }
    Ok(())
}

impl Server {
    fn serve_connection(&self, stream: TcpStream) -> Result<()> {
        stream.set_nodelay(true)?;
        let (mut frames, stream) = (Frames::new(stream.try_clone()?), Arc::new(stream));
        while let Ok(mut frame) = frames.read() {
            let header = RequestHeader::read(&mut frame)?;
            let (api, version) = (header.api_key()?, header.request_api_version);
            let (stream, correlation_id) = (Arc::clone(&stream), header.correlation_id);
            let responder = Responder { stream, api, version, correlation_id };
            self.handle(Request::decode(api, &mut frame, version)?, responder)?;
        }
        Ok(())
    }

    fn handle(&self, request: Request, responder: Responder) -> Result<()> {
        match request {
            Request::Produce(request) => {
                let data = request.topic_data.first().ok_or("a Produce request has no topic")?;
                self.topic(data.topic_id)?.produce(data, &responder)
            }
            Request::Fetch(request) => match request.topics.first() {
                Some(wanted) => self.topic(wanted.topic_id)?.fetch(request, responder),
                None => responder.send(&wire::messages::FetchResponse::default()),
            },
            Request::Metadata(request) => responder.send(&self.metadata(&request)),
            Request::InitProducerId(_) => {
                responder.send(&InitProducerIdResponse { producer_id: 0, ..Default::default() })
            }
            Request::CreateTopics(request) => {
                self.create(&request)?;
                responder.send(&CreateTopicsResponse::default())
            }
            Request::DeleteTopics(request) => {
                self.topics.lock().retain(|_, topic| !request.topic_names.contains(&topic.name));
                responder.send(&DeleteTopicsResponse::default())
            }
            _ => Err(format!("{} is not supported", responder.api).into()),
        }
    }

    fn topic(&self, id: Uuid) -> Result<Arc<Topic>> {
        Ok(Arc::clone(self.topics.lock().get(&id).ok_or("unknown topic")?))
    }

    fn create(&self, request: &CreateTopicsRequest) -> Result<()> {
        for wanted in &request.topics {
            let id = Uuid::from_halves(1, records::crc32c(wanted.name.as_bytes()).into());
            let topic = Topic::create(wanted, &self.directory, self.storage)?;
            self.topics.lock().insert(id, Arc::new(topic));
        }
        Ok(())
    }

    fn metadata(&self, request: &MetadataRequest) -> MetadataResponse {
        let is_wanted =
            |name| request.topics.iter().flatten().any(|topic| topic.name.as_ref() == Some(name));
        let topics = self.topics.lock();
        let topics = topics.iter().filter(|(_, topic)| is_wanted(&topic.name));
        let topics = topics.map(|(id, topic)| {
            let partitions = (0..topic.partition_count).map(|partition_index| {
                MetadataResponsePartition { partition_index, ..Default::default() }
            });
            let (topic_id, partitions) = (*id, partitions.collect());
            MetadataResponseTopic { topic_id, partitions, ..Default::default() }
        });
        let (host, port) = (Str::from("127.0.0.1"), self.port.into());
        let brokers = vec![MetadataResponseBroker { host, port, ..Default::default() }];
        MetadataResponse { brokers, topics: topics.collect(), ..Default::default() }
    }
}
