//! The types and encodings of the commands that the binary's services serve. Their permissions are
//! in [`node::commands::table`].
//!
//! A response of `None` is sent as no bytes: the service is stopping, or has nothing yet.

use client_core::{Error, ErrorCode};
use diagnostics::{NodeReport, ReportRequest};
use health::{Condition, ConditionRequest, DismissRequest, DismissResponse};
use node::commands::{Command, Malformed, Rejection, Reply, Row, table};
use serde::Serialize;
use serde::de::IgnoredAny;
use table_admin::Refusal;
use wire::Bytes;

fn json(value: &impl Serialize) -> Reply {
    serde_json::to_vec(value).unwrap_or_default().into()
}

pub(super) struct ListProblems;

impl Command for ListProblems {
    /// Empty, or the version of the list that the sender has. Only `ListVersions` reads it.
    type Request = Bytes;
    /// The JSON of the list, or of its changes since that version.
    type Response = Option<Vec<u8>>;

    const ROW: &'static Row = table::PROBLEMS;

    fn decode(bytes: &Bytes) -> Result<Bytes, Malformed> {
        if !bytes.is_empty() {
            serde_json::from_slice::<IgnoredAny>(bytes)?;
        }
        Ok(bytes.clone())
    }

    fn encode(list: Option<Vec<u8>>) -> Reply {
        list.unwrap_or_default().into()
    }

    fn reject(_: Rejection) -> Reply {
        Reply::empty()
    }
}

pub(super) struct DescribeCondition;

impl Command for DescribeCondition {
    type Request = ConditionRequest;
    type Response = Option<Condition>;

    const ROW: &'static Row = table::CONDITION;

    fn decode(bytes: &Bytes) -> Result<ConditionRequest, Malformed> {
        Ok(if bytes.is_empty() {
            ConditionRequest::default()
        } else {
            serde_json::from_slice(bytes)?
        })
    }

    fn encode(condition: Option<Condition>) -> Reply {
        condition.as_ref().map_or_else(Reply::empty, json)
    }

    fn reject(_: Rejection) -> Reply {
        Reply::empty()
    }
}

pub(super) struct Dismiss;

impl Command for Dismiss {
    type Request = DismissRequest;
    type Response = Option<Result<(), Error>>;

    const ROW: &'static Row = table::DISMISS;

    fn decode(bytes: &Bytes) -> Result<DismissRequest, Malformed> {
        Ok(serde_json::from_slice(bytes)?)
    }

    fn encode(result: Option<Result<(), Error>>) -> Reply {
        result.map_or_else(Reply::empty, |result| json(&DismissResponse::from(result)))
    }

    fn reject(rejection: Rejection) -> Reply {
        let code = match rejection {
            Rejection::Malformed(_) => ErrorCode::InvalidRequest,
            Rejection::Denied(..) => ErrorCode::ClusterAuthorizationFailed,
        };
        Self::encode(Some(Err(Error::refused(code.code(), None))))
    }
}

pub(super) struct Diagnose;

impl Command for Diagnose {
    type Request = ReportRequest;
    /// The JSON of a [`NodeReport`]. It is too large to be encoded on a data thread.
    type Response = Option<Vec<u8>>;

    const ROW: &'static Row = table::DIAGNOSTICS;

    fn decode(bytes: &Bytes) -> Result<ReportRequest, Malformed> {
        Ok(serde_json::from_slice(bytes)?)
    }

    fn encode(report: Option<Vec<u8>>) -> Reply {
        report.unwrap_or_default().into()
    }

    fn reject(rejection: Rejection) -> Reply {
        match rejection {
            Rejection::Malformed(_) => Reply::empty(),
            Rejection::Denied(..) => json(&NodeReport::denied()),
        }
    }
}

/// Names the deleted source connectors that still have offsets.
#[cfg(feature = "connect")]
pub(super) struct ListDeletedConnectors;

#[cfg(feature = "connect")]
impl Command for ListDeletedConnectors {
    type Request = ();
    type Response = Vec<String>;

    const ROW: &'static Row = table::DELETED_CONNECTORS;

    fn decode(_: &Bytes) -> Result<(), Malformed> {
        Ok(())
    }

    fn encode(names: Vec<String>) -> Reply {
        json(&names)
    }

    fn reject(_: Rejection) -> Reply {
        Self::encode(Vec::new())
    }
}

pub(super) struct ManageTables;

impl Command for ManageTables {
    type Request = table_admin::Command;
    /// The JSON of a `Result`, whose value depends on the request.
    type Response = Vec<u8>;

    const ROW: &'static Row = table::TABLES;

    fn row(command: &table_admin::Command) -> &'static Row {
        use table_admin::Command::{Adopt, Drop, Files, List, Move, Offsets, Restart, Scan};
        match command {
            Restart { request, .. } if request.take_over => table::TAKE_OVER_TABLE,
            Move { .. } => table::MOVE_TABLES,
            Adopt { .. } => table::ADOPT_TABLE,
            Files(_) => table::COPY_TABLE_FILES,
            List { .. } | Restart { .. } | Drop { .. } | Scan { .. } | Offsets { .. } => Self::ROW,
        }
    }

    fn decode(bytes: &Bytes) -> Result<table_admin::Command, Malformed> {
        Ok(serde_json::from_slice(bytes)?)
    }

    fn encode(result: Vec<u8>) -> Reply {
        result.into()
    }

    fn reject(rejection: Rejection) -> Reply {
        let (code, message) = match rejection {
            Rejection::Malformed(Malformed(text)) => {
                (ErrorCode::InvalidRequest, format!("invalid command: {text}"))
            }
            Rejection::Denied(row, _) => {
                let action = match row.name {
                    name if name == table::TAKE_OVER_TABLE.name => "taking over a table",
                    name if name == table::MOVE_TABLES.name => "moving a warehouse",
                    name if name == table::COPY_TABLE_FILES.name => "copying the files of tables",
                    _ => "adopting a sink's table",
                };
                let message = format!("{action} requires Alter on the cluster");
                (ErrorCode::ClusterAuthorizationFailed, message)
            }
        };
        json(&table_admin::Reply::Err(Refusal { code: code.code(), message }))
    }
}
