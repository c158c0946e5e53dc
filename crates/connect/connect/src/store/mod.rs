//! What workers know together: settings of connectors, states, offsets of sources. Each of them is a
//! compacted log of keys and values, which is a topic or stays in this process.

mod configs;
mod history;
mod java_file;
mod left_slots;
mod log;
mod offsets;
mod records;
mod statuses;
mod topic;
mod upgrade;

pub(crate) use configs::{
    ConfigState, ConfigStore, NODES_MARK, Restart, Target, class_of, removal_records, target_record,
};
pub(crate) use history::{SEALED_CONFIG, SealKey, config_change, state_change};
pub(crate) use left_slots::{LEFT_SLOTS_PART, LeftSlot};
pub(crate) use log::{Apply, Entry, Log};
pub(crate) use offsets::OffsetStore;
pub(crate) use statuses::{State, Status, StatusStore, WorkerKind};
pub(crate) use topic::{Producers, create as create_topic};

pub(crate) use connect_client::TaskId;

/// The range of all tasks of a connector, in a map by task.
pub(crate) fn tasks_of(connector: &str) -> std::ops::RangeInclusive<TaskId> {
    let id = |task| TaskId { connector: connector.to_owned(), task };
    id(0)..=id(u32::MAX)
}
