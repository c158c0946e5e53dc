//! Applies a configuration file of Prometheus's JMX exporter to Ottla's metrics.
//!
//! [`Exporter`] reads a page of Ottla's own series, after those that the client may not see were
//! removed. The table of metrics names the MBean of each, and the rules turn its attributes into
//! further series. [`Scrape`] collects these by family, for the end of the page.

mod bean;
mod config;
mod exporter;
mod object_name;
mod rates;
mod rule;
mod scrape;
#[cfg(test)]
mod tests;
mod yaml;

pub use config::{Error, Version};
pub use exporter::Exporter;
pub use scrape::Scrape;
