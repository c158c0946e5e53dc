//! The records of the command topic.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The version of the format, in a field that ksqlDB's records do not have.
const FORMAT: u32 = 1;

/// A change of the catalog.
#[derive(Serialize, Deserialize)]
pub(crate) struct Entry {
    #[serde(rename = "ottla")]
    format: u32,
    /// The version of the catalog that it was planned against.
    pub(crate) base: i64,
    /// By this its server recognizes it.
    pub(crate) nonce: u64,
    /// ksqlDB's command ID, such as ``stream/`ORDERS`/create``.
    pub(crate) id: String,
    /// The author, if users log in.
    pub(crate) user: Option<String>,
    /// What the request overrode.
    pub(crate) properties: BTreeMap<String, String>,
    pub(crate) action: Action,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Statement(Box<sql::Command>),
    /// Ends every query and empties the catalog.
    TerminateCluster,
}

#[derive(Deserialize)]
struct Format {
    ottla: u32,
}

impl Entry {
    pub(crate) fn new(base: i64, nonce: u64, id: &str, action: Action) -> Self {
        let (id, properties) = (id.to_owned(), BTreeMap::new());
        Self { format: FORMAT, base, nonce, id, user: None, properties, action }
    }

    /// Reads a record's value. The error completes "The record ...".
    pub(super) fn parse(value: &[u8]) -> Result<Self, String> {
        match serde_json::from_slice(value) {
            Ok(Format { ottla: FORMAT }) => {
                serde_json::from_slice(value).map_err(|error| format!("is invalid: {error}"))
            }
            Ok(_) => Err("was written by a newer version of Ottla; upgrade this server".to_owned()),
            Err(_) => {
                Err("was not written by Ottla, probably by ksqlDB, whose plans Ottla cannot \
                           run. Set another ksql.service.id and run the statements again"
                    .to_owned())
            }
        }
    }
}
