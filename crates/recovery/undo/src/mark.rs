//! Marks the last change of an undo, so that a repeated `ottla undo` does not take the undo back.
//!
//! An undo makes ordinary requests, which the history cannot tell from the same change by hand. So the
//! client looks up what it has changed, and says so afterwards.

use std::collections::BTreeSet;

use client_core::Admin;
use wire::Bytes;
use wire::extension::tag::MARK_UNDO;
use wire::messages::DescribeClusterRequest;

use crate::accident::is_of_caller;
use crate::{Error, list};

/// Marks the caller's last entry, unless it is among those from before the undo.
pub(crate) async fn mark_undo(admin: &Admin, earlier_ids: &BTreeSet<String>) -> Result<(), Error> {
    let last = list(admin).await?.entries.into_iter().rfind(is_of_caller);
    let Some(last) = last.filter(|it| !earlier_ids.contains(&it.id)) else { return Ok(()) };
    let mut request = DescribeClusterRequest::default();
    request.unknown_tagged_fields.push(MARK_UNDO, Bytes::from(last.id));
    admin.cluster().call(&request).await?;
    Ok(())
}
