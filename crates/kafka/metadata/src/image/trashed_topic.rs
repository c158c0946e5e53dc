//! A deleted topic that can be restored, and its stored form.
//!
//! An entry has these fields, whose values are words and lines of text:
//!
//! | Field | Value |
//! |---|---|
//! | `state` | The format version, the state, its time, and the leader epoch |
//! | `0`, `1`, … | The description, split because a value has at most 32,767 bytes |
//! | `namesake` | Present if a later topic had the name |
//! | `pPRODUCER_ID` | How that producer's transaction ended |
//! | `qPRODUCER_ID_EPOCH` | The same for an earlier deletion, which was undone in that leader epoch |

use std::collections::BTreeMap;
use std::str::{FromStr, Split};

use wire::{Str, Uuid};

use super::{ConfigMap, Partition};
use crate::ids::BrokerIds;

pub(crate) const STATE_FIELD: &str = "state";
pub(super) const NAMESAKE_FIELD: &str = "namesake";
const VERSION: u8 = 1;
/// A character has at most four bytes.
const CHARS_PER_FIELD: usize = 8_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TrashState {
    #[default]
    Deleted,
    /// Brokers pin their copies, and report them.
    Restoring,
    /// The topic exists again. The entry stays for its old name and its transaction outcomes.
    Restored,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrashedTopic {
    pub id: Uuid,
    /// The name at the time of the deletion.
    pub name: Str,
    /// Empty unless the topic has the data of a tenant.
    pub tenant: Str,
    pub deleted_ms: i64,
    pub deleted_by: Str,
    pub state: TrashState,
    /// A topic in use is here to be renamed. It neither expires nor is evicted. False once restored.
    pub is_held: bool,
    /// Another topic has had the name since the deletion, and was deleted too.
    pub had_namesake: bool,
    /// When the state last changed.
    pub changed_ms: i64,
    /// At least that of every partition. Each attempt to restore the topic takes the next one.
    pub leader_epoch: i32,
    /// The highest of all partitions.
    pub partition_epoch: i32,
    pub configs: ConfigMap,
    /// By index.
    pub partitions: Vec<TrashedPartition>,
    /// The first transaction that each producer has ended since the deletion, by producer ID.
    pub outcomes: BTreeMap<i64, TransactionOutcome>,
    /// Those of earlier deletions, by producer ID and the leader epoch of the restore.
    pub earlier_outcomes: BTreeMap<(i64, i32), TransactionOutcome>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrashedPartition {
    pub replicas: BrokerIds,
    /// The ISR and the ELR: the replicas that had all committed records.
    pub in_sync: BrokerIds,
    pub adding_replicas: BrokerIds,
    pub removing_replicas: BrokerIds,
}

/// A transaction marker that could not be written, because its topic was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionOutcome {
    pub producer_epoch: i16,
    pub committed: bool,
    pub coordinator_epoch: i32,
    pub transaction_version: i16,
}

impl TrashedPartition {
    pub(crate) fn of(partition: &Partition) -> Self {
        let in_sync = partition.isr.iter().chain(&partition.eligible_leader_replicas);
        Self {
            replicas: partition.replicas.clone(),
            in_sync: in_sync.copied().collect(),
            adding_replicas: partition.adding_replicas.clone(),
            removing_replicas: partition.removing_replicas.clone(),
        }
    }

    /// The brokers whose copies a restore compares.
    pub fn candidates(&self) -> &[i32] {
        if self.in_sync.is_empty() { &self.replicas } else { &self.in_sync }
    }
}

impl TransactionOutcome {
    pub(crate) fn encode(self) -> String {
        let Self { producer_epoch, committed, coordinator_epoch, transaction_version } = self;
        format!("{producer_epoch} {committed} {coordinator_epoch} {transaction_version}")
    }

    fn decode(text: &str) -> Option<Self> {
        let mut words = Words::of(text);
        Some(Self {
            producer_epoch: words.value()?,
            committed: words.value()?,
            coordinator_epoch: words.value()?,
            transaction_version: words.value()?,
        })
    }
}

impl TrashState {
    pub(crate) fn encode(self, changed_ms: i64, leader_epoch: i32) -> String {
        format!("{VERSION} {} {changed_ms} {leader_epoch}", self.name())
    }

    fn name(self) -> &'static str {
        match self {
            Self::Deleted => "deleted",
            Self::Restoring => "restoring",
            Self::Restored => "restored",
        }
    }
}

impl TrashedTopic {
    /// Whether programs delete such topics as a matter of course. They leave the trash first.
    pub fn is_routine(&self) -> bool {
        let local =
            self.name.strip_prefix(self.tenant.as_str()).and_then(|it| it.strip_prefix('.'));
        let name = local.unwrap_or_else(|| self.name.as_str());
        system_topics::jobs::is_repartition(name) || system_topics::jobs::is_of_amqp(name)
    }

    /// The values of the numbered fields.
    pub(crate) fn encode_description(&self) -> Vec<String> {
        let escape = |it: &Str| it.replace('%', "%25").replace(' ', "%20").replace('\n', "%0A");
        let list = |ids: &BrokerIds| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
        let names = [&self.name, &self.tenant, &self.deleted_by].map(escape).join(" ");
        let mut lines = vec![format!("{names} {} {}", self.deleted_ms, self.partition_epoch)];
        for (name, value) in &self.configs {
            lines.push(format!("c {} {}", escape(name), escape(value)));
        }
        for it in &self.partitions {
            let lists = [&it.replicas, &it.in_sync, &it.adding_replicas, &it.removing_replicas];
            lines.push(format!("p {}", lists.map(list).join(" ")));
        }
        lines.extend(self.is_held.then(|| "held".to_owned()));
        lines.push("end".to_owned());
        let chars: Vec<char> = lines.join("\n").chars().collect();
        chars.chunks(CHARS_PER_FIELD).map(|chunk| chunk.iter().collect()).collect()
    }

    /// `None` while a field is missing, and for a later format.
    pub(super) fn decode(id: Uuid, fields: &ConfigMap) -> Option<Self> {
        use TrashState::{Deleted, Restored, Restoring};
        let mut state = Words::of(fields.get(STATE_FIELD)?);
        state.value::<u8>().filter(|version| *version == VERSION)?;
        let state_name = state.0.next()?;
        let parts = (0..fields.len()).map_while(|nth| fields.get(nth.to_string().as_str()));
        let description: String = parts.map(Str::as_str).collect();
        let mut lines = description.strip_suffix("\nend")?.split('\n').map(Words::of);
        let mut first = lines.next()?;
        let mut topic = Self {
            id,
            name: first.text()?,
            tenant: first.text()?,
            deleted_by: first.text()?,
            deleted_ms: first.value()?,
            partition_epoch: first.value()?,
            state: [Deleted, Restoring, Restored].into_iter().find(|it| it.name() == state_name)?,
            changed_ms: state.value()?,
            leader_epoch: state.value()?,
            had_namesake: fields.contains_key(NAMESAKE_FIELD),
            ..Self::default()
        };
        for mut line in lines {
            match line.0.next()? {
                "held" => topic.is_held = topic.state != Restored,
                "c" => _ = topic.configs.insert(line.text()?, line.text()?),
                "p" => topic.partitions.push(TrashedPartition {
                    replicas: line.ids()?,
                    in_sync: line.ids()?,
                    adding_replicas: line.ids()?,
                    removing_replicas: line.ids()?,
                }),
                _ => return None,
            }
        }
        for (field, value) in fields {
            if let Some(producer) = field.strip_prefix('p') {
                topic.outcomes.insert(producer.parse().ok()?, TransactionOutcome::decode(value)?);
            } else if let Some(key) = field.strip_prefix('q') {
                let (producer, epoch) = key.split_once('_')?;
                let key = (producer.parse().ok()?, epoch.parse().ok()?);
                topic.earlier_outcomes.insert(key, TransactionOutcome::decode(value)?);
            }
        }
        Some(topic)
    }
}

struct Words<'a>(Split<'a, char>);

impl<'a> Words<'a> {
    fn of(line: &'a str) -> Self {
        Self(line.split(' '))
    }

    fn value<T: FromStr>(&mut self) -> Option<T> {
        self.0.next()?.parse().ok()
    }

    fn text(&mut self) -> Option<Str> {
        let word = self.0.next()?;
        Some(Str::from(word.replace("%0A", "\n").replace("%20", " ").replace("%25", "%")))
    }

    fn ids(&mut self) -> Option<BrokerIds> {
        self.0.next()?.split_terminator(',').map(|id| id.parse::<i32>().ok()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_keeps_its_outcome_through_a_second_deletion() {
        let ended = |committed| TransactionOutcome {
            producer_epoch: 1,
            committed,
            coordinator_epoch: 0,
            transaction_version: 2,
        };
        let outcomes = BTreeMap::from([(7, ended(false))]);
        let first = TrashedTopic { leader_epoch: 3, outcomes, ..TrashedTopic::default() };
        let mut fields = ConfigMap::from([
            (STATE_FIELD.into(), TrashState::Restored.encode(0, 5).into()),
            ("0".into(), first.encode_description().concat().into()),
            ("p7".into(), ended(true).encode().into()),
        ]);
        for record in first.carried_outcomes() {
            let wire::stored::metadata::MetadataRecord::Config(record) = record else { continue };
            let field = Str::copy_from(record.name.rsplit('.').next().expect("a field"));
            fields.insert(field, record.value.expect("a value"));
        }
        let second = TrashedTopic::decode(first.id, &fields).expect("an entry");
        let found = [2, 3, 5].map(|epoch| second.outcome(7, epoch));
        assert_eq!(found, [Some(ended(false)), Some(ended(true)), None]);
    }

    #[test]
    fn an_entry_is_read_as_written_and_only_when_it_is_complete() {
        let partition = TrashedPartition {
            replicas: BrokerIds::from([3, 1, 2]),
            in_sync: BrokerIds::from([1]),
            adding_replicas: BrokerIds::from([2]),
            removing_replicas: BrokerIds::EMPTY,
        };
        let topic = TrashedTopic {
            name: Str::from("t"),
            deleted_by: Str::from("User:CN=Zoë %20\nend"),
            is_held: true,
            changed_ms: 5,
            leader_epoch: 7,
            configs: ConfigMap::from([("a".into(), "k\t\t".into()), ("b".into(), Str::new())]),
            partitions: vec![partition; 2_000],
            ..TrashedTopic::default()
        };
        let mut fields = ConfigMap::from([(STATE_FIELD.into(), topic.state.encode(5, 7).into())]);
        for (nth, value) in topic.encode_description().into_iter().enumerate() {
            assert_eq!(TrashedTopic::decode(topic.id, &fields), None);
            fields.insert(nth.to_string().into(), value.into());
        }
        assert!(fields.len() > 3);
        assert_eq!(TrashedTopic::decode(topic.id, &fields), Some(topic));
    }
}
