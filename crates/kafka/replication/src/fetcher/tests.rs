//! Replicas on three hosts, over a network that delays and loses requests and responses.

use std::collections::BTreeMap;

use env::Sim;
use parking_lot::Mutex;
use records::{BatchBuilder, StampedBatch, ValidBatch, batches};
use replica::{Assignment, Verified};
use wire::messages::fetch_request::FetchPartition;
use wire::messages::fetch_response::{EpochEndOffset, FetchableTopicResponse, PartitionData};
use wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use wire::messages::{FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse};
use wire::{Bytes, ErrorCode, Records};

use super::*;
use crate::partition::{Partition, ReadAsk, ReplicaFetch, Visibility};
use crate::testing::World;

const BROKERS: [i32; 3] = [1, 2, 3];

/// The network, and the leaders' side of fetch sessions.
#[derive(Debug)]
struct Network {
    env: Env,
    partitions: BTreeMap<i32, Arc<Partition>>,
    /// By leader and follower.
    sessions: Mutex<HashMap<(i32, i32), Known>>,
    /// The percentage of messages that are lost.
    lost: u64,
}

#[derive(Debug, Default)]
struct Known {
    epoch: i32,
    partitions: BTreeMap<Key, FetchPartition>,
}

#[derive(Debug)]
struct Wire(Arc<Network>);

impl ToLeaders for Wire {
    fn send(&self, fetcher: FetcherId, request: Request, _: Duration) -> LeaderAnswer {
        let network = Arc::clone(&self.0);
        Box::pin(async move {
            network.travel().await?;
            let answer = match request {
                Request::Fetch(fetch) => {
                    let mut response = network.begin(fetcher.leader, &fetch);
                    if response.error_code == 0 {
                        response.responses = network.read_all(fetcher.leader, &fetch);
                        if !response.responses.iter().any(is_news) {
                            // Long poll: the response may then carry only high watermarks.
                            let wait = fetch.max_wait_ms.unsigned_abs().into();
                            network.env.sleep(Duration::from_millis(wait)).await;
                            response.responses = network.read_all(fetcher.leader, &fetch);
                        }
                    }
                    response.into()
                }
                Request::ListOffsets(asked) => network.list(fetcher.leader, asked).into(),
                other => return Err(NoAnswer(format!("{other:?}"))),
            };
            network.travel().await?;
            Ok(answer)
        })
    }
}

impl Network {
    async fn travel(&self) -> Result<(), NoAnswer> {
        let random = self.env.random();
        self.env.sleep(Duration::from_millis(random.u64() % 5)).await;
        if random.u64() % 100 < self.lost { Err(NoAnswer("lost".to_owned())) } else { Ok(()) }
    }

    /// Applies a fetch request to its session.
    fn begin(&self, leader: i32, asked: &FetchRequest) -> FetchResponse {
        let follower = asked.replica_state.replica_id;
        let mut sessions = self.sessions.lock();
        let known = sessions.entry((leader, follower)).or_default();
        if asked.session_epoch == 0 {
            *known = Known::default();
        } else if asked.session_epoch != known.epoch {
            let error_code = ErrorCode::InvalidFetchSessionEpoch.code();
            return FetchResponse { error_code, ..FetchResponse::default() };
        }
        known.epoch = asked.session_epoch + 1;
        for topic in &asked.topics {
            let named = topic.partitions.iter();
            known.partitions.extend(named.map(|p| ((topic.topic_id, p.partition), p.clone())));
        }
        for topic in &asked.forgotten_topics_data {
            for index in &topic.partitions {
                known.partitions.remove(&(topic.topic_id, *index));
            }
        }
        FetchResponse { session_id: 1, ..FetchResponse::default() }
    }

    fn read_all(&self, leader: i32, asked: &FetchRequest) -> Vec<FetchableTopicResponse> {
        let sessions = self.sessions.lock();
        let known = sessions[&(leader, asked.replica_state.replica_id)].partitions.iter();
        let read = |(key, wanted): (&Key, &FetchPartition)| FetchableTopicResponse {
            topic_id: key.0,
            partitions: vec![self.read(leader, wanted, asked)],
            ..FetchableTopicResponse::default()
        };
        known.map(read).collect()
    }

    fn read(&self, leader: i32, wanted: &FetchPartition, asked: &FetchRequest) -> PartitionData {
        let ask = ReadAsk {
            offset: wanted.fetch_offset,
            max_bytes: 300,
            at_least_one_batch: true,
            visibility: Visibility::LogEnd,
            current_leader_epoch: Some(wanted.current_leader_epoch),
            from_any_replica: false,
            last_fetched_epoch: Some(wanted.last_fetched_epoch).filter(|epoch| *epoch >= 0),
            follower: Some(ReplicaFetch {
                id: asked.replica_state.replica_id,
                broker_epoch: -1,
                log_start_offset: wanted.log_start_offset,
            }),
        };
        let mut data = PartitionData { high_watermark: -1, ..PartitionData::default() };
        match self.partitions[&leader].read(&ask) {
            Ok(read) => {
                data.high_watermark = read.high_watermark;
                data.log_start_offset = read.log_start_offset;
                if let Some(end) = read.diverging_epoch {
                    data.diverging_epoch = EpochEndOffset {
                        epoch: end.epoch,
                        end_offset: end.end_offset,
                        ..EpochEndOffset::default()
                    };
                }
                data.records = read.range.map(|range| {
                    let mut bytes = vec![0; range.len as usize];
                    range.source.read_range(range.offset, &mut bytes).unwrap();
                    Records::Bytes(bytes.into())
                });
            }
            Err(crate::ReadError::Log(log::Error::OffsetOutOfRange { .. }))
            | Err(crate::ReadError::Refused(replica::Refusal::OffsetOutOfRange)) => {
                data.error_code = ErrorCode::OffsetOutOfRange.code();
            }
            Err(_) => data.error_code = ErrorCode::NotLeaderOrFollower.code(),
        }
        data
    }

    fn list(&self, leader: i32, asked: ListOffsetsRequest) -> ListOffsetsResponse {
        let partition = &self.partitions[&leader];
        let topics = asked.topics.into_iter().map(|topic| {
            let is_start = topic.partitions[0].timestamp == -2;
            let offset =
                if is_start { partition.log_start_offset() } else { partition.log_end_offset() };
            let answer = ListOffsetsPartitionResponse { offset, ..Default::default() };
            let partitions = vec![answer];
            ListOffsetsTopicResponse { name: topic.name, partitions, ..Default::default() }
        });
        ListOffsetsResponse { topics: topics.collect(), ..ListOffsetsResponse::default() }
    }
}

fn is_news(topic: &FetchableTopicResponse) -> bool {
    let data = &topic.partitions[0];
    let has_records = data.records.as_ref().is_some_and(|records| !records.is_empty());
    has_records || data.error_code != 0 || data.diverging_epoch.epoch >= 0
}

struct Cluster {
    sim: Arc<Sim>,
    worlds: Vec<World>,
    epoch: i32,
}

impl Cluster {
    /// Three replicas whose fetchers run.
    fn new(seed: u64, lost: u64) -> Self {
        let sim = Arc::new(Sim::new(seed));
        let mut worlds: Vec<World> = BROKERS.map(|id| World::on(&sim, id)).into();
        let partitions = worlds.iter().zip(BROKERS);
        let partitions = partitions.map(|(world, id)| (id, Arc::clone(&world.partition))).collect();
        let (env, sessions) = (sim.node("network").start(), Mutex::default());
        let network = Arc::new(Network { env, partitions, sessions, lost });
        for (world, node_id) in worlds.iter_mut().zip(BROKERS) {
            let (_, nobody) = mpsc::unbounded_channel();
            let changes = std::mem::replace(&mut world.changes, nobody);
            let threads = world.env.data_threads(1).unwrap().into_iter().map(|executor| {
                let leaders = Arc::new(Wire(Arc::clone(&network)));
                FetcherThread { executor, leaders }
            });
            let settings = FetcherSettings {
                per_leader: 2,
                wait_max: Duration::from_millis(50),
                min_bytes: 1,
                response_max_bytes: 1000,
                partition_max_bytes: 300,
                backoff_max: Duration::from_millis(100),
                timeout: Duration::from_secs(1),
            };
            let fetchers = Fetchers {
                env: world.env.clone(),
                node_id,
                broker_epoch: -1,
                threads: threads.collect(),
                settings: Arc::new(move || settings),
                losses: Arc::default(),
            };
            drop(world.env.spawn("fetchers", fetchers.run(changes)));
        }
        Self { sim, worlds, epoch: 0 }
    }

    fn world(&self, id: i32) -> &World {
        &self.worlds[usize::try_from(id - 1).unwrap()]
    }

    fn lead(&mut self, leader: i32) {
        self.epoch += 1;
        for world in &self.worlds {
            let assignment = Assignment {
                leader,
                leader_epoch: self.epoch,
                partition_epoch: self.epoch,
                replicas: BROKERS.into(),
                isr: BROKERS.into(),
            };
            world.partition.assign(&assignment, &Default::default());
        }
    }

    /// Produces a record. Returns whether all replicas have it within `wait`.
    async fn produce(&self, leader: i32, value: &str, wait: Duration) -> bool {
        let world = self.world(leader);
        let mut builder = BatchBuilder::new(0);
        builder.push_key_value(world.now_ms(), None, Some(value.as_bytes()));
        let batch = StampedBatch::new(&builder.build()).unwrap().unwrap();
        let batch = ValidBatch { batch, log_append_time: -1, may_have_keys: true };
        let appended =
            world.partition.append_produced(batch, -1, Verified::default(), world.now_ms());
        let awaits = appended.unwrap().awaits;
        let deadline = world.env.now() + wait;
        world.partition.acknowledged(&world.env, awaits, deadline).await.is_ok()
    }

    async fn settle(&self) {
        let ends = || self.worlds.iter().map(|world| world.partition.high_watermark());
        let end = |world: &World| world.partition.log_end_offset();
        while !ends().all(|high_watermark| high_watermark == end(&self.worlds[0]))
            || self.worlds.iter().any(|world| end(world) != end(&self.worlds[0]))
        {
            self.worlds[0].env.sleep(Duration::from_millis(100)).await;
        }
    }

    fn log(&self, id: i32) -> Bytes {
        let partition = &self.world(id).partition;
        let request = log::ReadRequest {
            offset: partition.log_start_offset(),
            bound: partition.log_end_offset(),
            max_bytes: u32::MAX,
            at_least_one_batch: true,
        };
        let found = partition.view.with_reader(|reader| reader.read(request)).unwrap();
        found.read_bytes().unwrap()
    }
}

fn values(log: &Bytes) -> Vec<String> {
    let value = |record: Result<records::RecordView<'_>, records::Error>| {
        String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap()
    };
    let batches = batches(log).map(Result::unwrap);
    batches.flat_map(|b| b.records(1000).unwrap().iter().map(value).collect::<Vec<_>>()).collect()
}

#[test]
fn nothing_acknowledged_is_lost_while_leaders_change_and_messages_get_lost() {
    for seed in 0..30 {
        let mut cluster = Cluster::new(seed, 10);
        let sim = Arc::clone(&cluster.sim);
        sim.block_on(async {
            let mut acknowledged = Vec::new();
            for round in 0..12 {
                let leader = BROKERS[(cluster.worlds[0].env.random().u64() % 3) as usize];
                cluster.lead(leader);
                for number in 0..8 {
                    let value = format!("{round}-{number}");
                    let wait = cluster.worlds[0].env.random().u64() % 300;
                    if cluster.produce(leader, &value, Duration::from_millis(wait)).await {
                        acknowledged.push(value);
                    }
                }
            }
            cluster.settle().await;
            let logs = BROKERS.map(|id| cluster.log(id));
            assert_eq!(logs[0], logs[1], "seed {seed}");
            assert_eq!(logs[0], logs[2], "seed {seed}");
            let mut stored = values(&logs[0]);
            assert!(acknowledged.len() > 20, "{} of seed {seed}", acknowledged.len());
            stored.retain(|value| acknowledged.contains(value));
            assert_eq!(stored, acknowledged, "seed {seed}");
        });
    }
}

#[test]
fn a_follower_begins_where_its_leader_does() {
    let mut cluster = Cluster::new(1, 0);
    let sim = Arc::clone(&cluster.sim);
    sim.block_on(async {
        // Only broker 1 has records, and its log start offset is inside a batch.
        let leader = &cluster.worlds[0];
        let mut builder = BatchBuilder::new(0);
        for value in ["a", "b", "c"] {
            builder.push_key_value(leader.now_ms(), None, Some(value.as_bytes()));
        }
        let mut batch = StampedBatch::new(&builder.build()).unwrap().unwrap();
        batch.stamp(0, 0);
        leader.append_batch(&batch);
        leader.partition.lock().log.advance_log_start_offset(2).unwrap();
        cluster.lead(1);
        cluster.settle().await;
        for id in BROKERS {
            let partition = &cluster.world(id).partition;
            assert_eq!((partition.log_start_offset(), partition.log_end_offset()), (2, 3));
        }
        assert_eq!(cluster.log(1), cluster.log(3));
    });
}

/// An unavailable leader that records each fetch request with its time and timeout.
#[derive(Debug)]
struct Away {
    env: Env,
    asked: Mutex<Vec<(env::Instant, FetchRequest, Duration)>>,
}

impl ToLeaders for Away {
    fn send(&self, _: FetcherId, request: Request, timeout: Duration) -> LeaderAnswer {
        if let Request::Fetch(request) = request {
            let mut asked = self.asked.lock();
            asked.push((self.env.now(), request, timeout));
        }
        Box::pin(async { Err(NoAnswer("nobody is there".to_owned())) })
    }
}

#[test]
fn a_follower_asks_as_much_and_as_often_as_the_node_says() {
    let sim = Arc::new(Sim::new(5));
    let mut world = World::on(&sim, 2);
    sim.block_on(async {
        let leader = Arc::new(Away { env: world.env.clone(), asked: Mutex::default() });
        let (_, nobody) = mpsc::unbounded_channel();
        let changes = std::mem::replace(&mut world.changes, nobody);
        let executor = world.env.data_threads(1).unwrap().remove(0);
        let settings = FetcherSettings {
            per_leader: 1,
            wait_max: Duration::from_millis(70),
            min_bytes: 7,
            response_max_bytes: 7_000,
            partition_max_bytes: 700,
            backoff_max: Duration::from_millis(500),
            timeout: Duration::from_secs(7),
        };
        let fetchers = Fetchers {
            env: world.env.clone(),
            node_id: 2,
            losses: Arc::default(),
            broker_epoch: -1,
            threads: vec![FetcherThread { executor, leaders: leader.clone() }],
            settings: Arc::new(move || settings),
        };
        let _fetchers = world.env.spawn("fetchers", fetchers.run(changes));
        let assignment = Assignment {
            leader: 1,
            leader_epoch: 1,
            partition_epoch: 1,
            replicas: BROKERS.into(),
            isr: BROKERS.into(),
        };
        world.partition.assign(&assignment, &Default::default());
        world.env.sleep(Duration::from_secs(10)).await;
        let asked = leader.asked.lock();
        let (_, request, timeout) = &asked[0];
        assert_eq!((request.max_wait_ms, request.min_bytes, request.max_bytes), (70, 7, 7_000));
        assert_eq!(request.topics[0].partitions[0].partition_max_bytes, 700);
        assert_eq!(*timeout, Duration::from_secs(7));
        let pauses = asked.windows(2).map(|pair| pair[1].0 - pair[0].0);
        let longest = pauses.max().unwrap();
        assert_eq!(longest.as_millis(), 500, "the pause grows to the longest one");
    });
}

#[test]
fn partitions_are_shared_out_among_as_many_fetchers_as_the_node_says() {
    for per_leader in [1, 3] {
        let numbers = (0..100).map(|index| number_of((Uuid::ZERO, index), per_leader));
        let numbers: std::collections::BTreeSet<u32> = numbers.collect();
        assert!(numbers.into_iter().eq(0..per_leader));
    }
}
