//! `SHOW`: run-time parameters, and the lists of tables and views.

use std::collections::VecDeque;

use sorting::SharedSort as _;
use sql_scalar::Value;

use super::columns::Columns;
use super::error::Result;
use super::settings::spelling;
use super::state::{SESSION_AUTHORIZATION, State};
use crate::standard::{is_listing, kind_name};

/// `None` stands for `ALL`.
pub(super) fn columns(name: Option<&str>) -> Result<Columns> {
    Ok(match name {
        None => Columns::of_text(&["name", "setting", "description"]),
        Some(name) if is_listing(name) => Columns::of_text(&["name", "type"]),
        Some(SESSION_AUTHORIZATION) => Columns::of_text(&[SESSION_AUTHORIZATION]),
        Some(name) => Columns::of_text(&[spelling(name)?]),
    })
}

pub(super) async fn rows(state: &State, name: Option<&str>) -> Result<VecDeque<Vec<Value>>> {
    let row = |texts: &[&str]| texts.iter().map(|text| Value::string(*text)).collect::<Vec<_>>();
    Ok(match name {
        None => {
            let mut all: Vec<_> = state.settings.all().collect();
            all.shared_sort_by_key(|(name, _)| name.to_ascii_lowercase());
            all.into_iter().map(|(name, value)| row(&[name, value, ""])).collect()
        }
        Some(name) if is_listing(name) => {
            let all = state.session.listing(name).await?;
            all.iter().map(|it| row(&[&it.relation.name, kind_name(it.relation.kind)])).collect()
        }
        Some(SESSION_AUTHORIZATION) => [row(&[&state.identity.user])].into(),
        Some(name) => [row(&[state.settings.get(spelling(name)?)])].into(),
    })
}
