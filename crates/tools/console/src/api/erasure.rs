//! Tells whoever has erased records what still has a copy of them.

use client_core::Admin;
use serde_json::json;
use undo::Erased;
use web::Response;
use wire::Str;

use crate::call::json as answer;
use crate::error::Error;

/// The topics that a call erases, if it does. Look them up before they are deleted.
pub(super) async fn topics(
    admin: &Admin,
    names: &[Str],
    erases: bool,
) -> Result<Vec<Erased>, Error> {
    Ok(if erases { Erased::find(admin, names).await? } else { Vec::new() })
}

/// The erasure is done, so a failed search is one more line and no error.
pub(super) async fn remaining_copies(admin: &Admin, erased: &[Erased]) -> Vec<String> {
    if erased.is_empty() {
        return Vec::new();
    }
    let found = undo::remaining_copies(admin, erased).await;
    found.unwrap_or_else(|error| vec![format!("any other copies, which are unknown: {error}")])
}

/// The response to a deletion, which has a body only if it has erased something. `copies` are
/// those that the caller knows of.
pub(super) async fn response(
    admin: &Admin,
    erased: &[Erased],
    mut copies: Vec<String>,
) -> Result<Response, Error> {
    if erased.is_empty() {
        return Ok(Response::empty());
    }
    copies.extend(remaining_copies(admin, erased).await);
    answer(&json!({"not_erased": copies}))
}
