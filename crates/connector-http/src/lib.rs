//! Sends records over HTTP: to any address, as documents into Elasticsearch and OpenSearch, and into
//! tables of StarRocks.
//!
//! [`post`] has the class names and settings of Aiven's and Confluent's HTTP sinks, [`search`] those
//! of Confluent's sink for Elasticsearch and Aiven's for OpenSearch, [`starrocks`] those of StarRocks' own.

mod address;
mod json;
mod login;
mod post;
mod retries;
mod search;
mod starrocks;
#[cfg(test)]
mod testing;
mod trouble;

use connector::Sink;
use env::Env;

/// Returns the sinks of this crate.
pub fn sinks(env: &Env) -> Vec<Box<dyn Sink>> {
    let mut sinks = post::sinks(env);
    sinks.extend(search::sinks(env));
    sinks.push(starrocks::sink(env));
    sinks
}
