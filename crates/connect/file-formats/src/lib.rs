//! Parquet files and Avro container files.

pub mod decimal;
pub mod parquet;

pub mod avro;
