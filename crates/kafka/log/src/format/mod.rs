//! The small files of log directories and replica directories, one format each (kafka-storage §2).

pub mod checkpoint;
pub mod clean_shutdown;
pub mod encryption_metadata;
pub mod meta_properties;
pub mod partition_metadata;
pub(crate) mod running;
