//! Converters and transforms, compared with Confluent's and Debezium's.

mod confluent;
mod debezium;
mod nulls;
mod projection;
