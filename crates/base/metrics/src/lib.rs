//! Metrics: one table of their names, labels and descriptions, and types that count and write them.
//!
//! [`table`] has a row for every metric. Samples are written through their row, so they cannot have
//! another name or other labels, and `docs/reference/metrics.md` is generated from the same rows.
//! [`Counter`] and [`Histogram`] are for the hot path. [`Text`] writes the exposition format of
//! Prometheus.

mod counter;
mod histogram;
mod metric;
mod sample;
pub mod table;
mod text;

pub use counter::{Counter, Inside, Level};
pub use histogram::{Distribution, Histogram};
pub use metric::{Kind, MBean, Metric, Row};
pub use sample::{Sample, escape};
pub use text::{Family, STATISTICS, Text, Value};
