//! Runs a portal and sends its result.

use std::sync::Arc;
use std::time::Duration;

use env::Instant;
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use sql_binder::{SessionCommand as C, Statement as S};
use sql_scalar::code;

use super::client::Client;
use super::columns::{Buffers, Formats};
use super::error::{PgError, Result};
use super::portal::{Portal, Work};
use super::prepared::planned_columns;
use super::settings::{ISOLATION, READ_ONLY, REPEATABLE_READ};
use super::state::State;
use super::{administration, copy, show};
use crate::standard::{self, Planned};

/// Runs the statement, or starts the query, at the first call.
pub(super) async fn start(
    client: &mut Client<'_>,
    state: &mut State,
    portal: &mut Portal,
) -> Result<()> {
    state.check_not_failed(if let Work::Command(it) = &portal.work { Some(it) } else { None })?;
    match std::mem::take(&mut portal.work) {
        Work::None => {}
        Work::Administration(text) => {
            client.wait(Box::pin(administration::start(state, &text, portal))).await?
        }
        Work::Standard(planned) => Box::pin(start_standard(client, state, planned, portal)).await?,
        Work::Command(C::Show(name)) => {
            portal.rows = client.wait(Box::pin(show::rows(state, name.as_deref()))).await?;
            portal.tag = "SHOW".into();
        }
        Work::Command(C::Prepare { name, types, statement }) => {
            let preparing = state.prepare(statement, types.into_iter().map(Some).collect());
            let prepared = client.wait(Box::pin(preparing)).await?;
            state.add_prepared(name, prepared)?;
            portal.tag = "PREPARE".into();
        }
        // Its rows stay in the cursor until they are sent.
        fetch @ Work::Command(C::Fetch { is_move, .. }) => {
            (portal.work, portal.tag) = (fetch, if is_move { "MOVE " } else { "FETCH " }.into());
        }
        Work::Command(command) => {
            portal.tag = match Box::pin(state.control_transaction(client, &command)).await? {
                Some(tag) => tag.into(),
                None => state.apply(&command)?.into(),
            };
        }
    }
    client.send_notices()
}

async fn start_standard(
    client: &mut Client<'_>,
    state: &mut State,
    mut planned: Box<Planned>,
    portal: &mut Portal,
) -> Result<()> {
    portal.tag = standard::tag(&planned.bound.statement).into();
    portal.system = Some(Arc::clone(&planned.call.system));
    if state.session.pending.is_some() && state.settings.get(ISOLATION) == REPEATABLE_READ {
        state.session.snapshot.get_or_insert_default();
    }
    let reads_view = matches!(planned.bound.statement, S::Refresh(_))
        || !standard::is_definition(&planned.bound.statement)
            && planned.bound.scope.sources().iter().any(|it| it.is_materialized_view());
    if reads_view && state.session.pending.is_some() && !state.is_in_block() {
        client.wait(Box::pin(async { Ok(state.session.write_to_creations().await?) })).await?;
    }
    match planned.bound.statement {
        S::Query(_) | S::Subscribe(..) => portal.query = open(client, state, planned).await?.query,
        S::CopyTo(inner, options) => {
            planned.bound.statement = *inner;
            let mut rows = open(client, state, planned).await?;
            portal.tag += &copy::send(client, &mut rows, &options).await?.to_string();
        }
        S::Declare { cursor, with_hold, statement } => {
            if state.transaction.is_none() && !with_hold {
                let message = "DECLARE CURSOR can only be used in transaction blocks";
                return Err(PgError::new(code::NO_ACTIVE_SQL_TRANSACTION, message));
            }
            if state.portals.contains_key(&cursor) {
                let message = format!("cursor \"{cursor}\" already exists");
                return Err(PgError::new(code::DUPLICATE_CURSOR, message));
            }
            planned.bound.statement = *statement;
            let mut rows = open(client, state, planned).await?;
            (rows.is_held, rows.tag) = (with_hold, "SELECT ".into());
            state.add_portal(cursor, rows)?;
        }
        _ => run(client, state, planned, portal).await?,
    }
    Ok(())
}

async fn open(
    client: &mut Client<'_>,
    state: &State,
    planned: Box<Planned>,
) -> Result<Box<Portal>> {
    let (session, mut portal) =
        (&state.session, Portal::new(Work::None, planned_columns(&planned)));
    let opening = async { Ok(session.counted(session.open(planned).await)?) };
    portal.query = Some(client.wait(Box::pin(opening)).await?);
    Ok(portal)
}

pub(super) fn check_writable(state: &State, tag: &str) -> Result<()> {
    if state.settings.get(READ_ONLY) == "off" {
        return Ok(());
    }
    let action = tag.trim_end_matches([' ', '0']);
    let message = format!("cannot execute {action} in a read-only transaction");
    Err(PgError::new(code::READ_ONLY_SQL_TRANSACTION, message))
}

/// A commit notices only the changes to a row since the block wrote it, not since its snapshot.
fn check_isolation(state: &State, statement: &S) -> Result<()> {
    let changes_rows = match statement {
        S::Insert(insert) => insert.on_conflict.is_some(),
        other => matches!(other, S::Update(_) | S::Delete(_) | S::Truncate(_)),
    };
    // A block keeps its snapshot even if its isolation level is changed.
    let has_snapshot = state.session.snapshot.is_some();
    if changes_rows && (has_snapshot || state.settings.get(ISOLATION) == REPEATABLE_READ) {
        let message =
            "changing existing rows in REPEATABLE READ is not supported; use READ COMMITTED";
        return Err(PgError::new(code::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(())
}

/// Runs a statement that is not a query.
async fn run(
    client: &mut Client<'_>,
    state: &mut State,
    planned: Box<Planned>,
    portal: &mut Portal,
) -> Result<()> {
    let statement = &planned.bound.statement;
    if standard::is_change(statement) {
        check_writable(state, &portal.tag)?;
        check_isolation(state, statement)?;
    }
    if matches!(statement, S::CreateTableAs(_) | S::Drop(_))
        && let Some(count) = client.wait(Box::pin(state.change_temporary(&planned))).await?
    {
        if portal.tag.ends_with(' ') {
            portal.tag += &count.to_string();
        }
        return Ok(());
    }
    let mut input = None;
    if let S::CopyFrom(copy) = statement {
        input = Some(Box::pin(copy::Input::open(client, &state.session, &planned, copy)).await?);
    }
    let (input, copied) = input.unzip();
    let mut running = state.session.execute(planned, copied);
    if let Some(input) = input {
        tokio::select! {
            biased;
            received = Box::pin(input.receive(client)) => received?,
            // It cannot succeed before the input has ended.
            Err(error) = &mut running => return Err(error.into()),
        }
    }
    let done = client.wait(Box::pin(async { Ok(running.await?) })).await?;
    if portal.tag.ends_with(' ') {
        portal.tag += &done.count.to_string();
    }
    portal.rows = done.rows.into();
    Ok(())
}

/// Sends at most `limit` rows of a portal, and then its tag or that it has more.
pub(super) async fn execute(
    client: &mut Client<'_>,
    state: &mut State,
    portal: &mut Portal,
    limit: u64,
) -> Result<()> {
    start(client, state, portal).await?;
    let formats = portal.formats.clone();
    let sent = if let Work::Command(C::Fetch { cursor, count, is_move, timeout }) = &mut portal.work
    {
        let wait = match timeout.as_deref().map(super::settings::timeout_ms).transpose()? {
            Some(millis) => Wait::Until(client.env.now() + Duration::from_millis(millis)),
            None => Wait::FirstRow,
        };
        let mut source = state.take_portal(cursor)?;
        start(client, state, &mut source).await?;
        let wanted = count.unwrap_or(u64::MAX);
        let (formats, most) =
            if *is_move { (None, wanted) } else { (Some(&formats), wanted.min(limit)) };
        let sent = send_rows(client, &mut source, formats, most, wait).await?;
        *count = Some(wanted - sent);
        state.portals.insert(cursor.clone(), source);
        sent
    } else {
        send_rows(client, portal, Some(&formats), limit, Wait::AllRows).await?
    };
    for (name, value, is_local) in portal.system.iter().flat_map(|it| it.take_settings()) {
        state.set(&name, Some(&value), is_local)?;
    }
    client.send_notices()?;
    match portal.tag.as_str() {
        _ if sent == limit && portal.columns.is_some() => client.wire.send(&PortalSuspended::new()),
        "" => client.wire.send(&EmptyQueryResponse::new()),
        tag if tag.ends_with(' ') => {
            client.wire.send(&CommandComplete::new(format!("{tag}{sent}")))
        }
        tag => client.wire.send(&CommandComplete::new(tag.to_owned())),
    }
}

/// How long a statement waits for the rows of a subscription.
#[derive(Clone, Copy)]
enum Wait {
    AllRows,
    FirstRow,
    Until(Instant),
}

/// Skips the rows if there are no formats.
async fn send_rows(
    client: &mut Client<'_>,
    portal: &mut Portal,
    formats: Option<&Formats>,
    limit: u64,
    wait: Wait,
) -> Result<u64> {
    let (mut count, mut buffers) = (0, Buffers::default());
    while count < limit {
        let goes_on = match wait {
            Wait::FirstRow if portal.is_idle() => count == 0,
            Wait::Until(deadline) if portal.is_idle() => {
                let left = deadline.saturating_duration_since(client.env.now());
                (count == 0 || !left.is_zero()) && portal.wait(client, left).await?
            }
            _ => true,
        };
        if !goes_on {
            break;
        }
        let Some(values) = portal.next(client).await? else { break };
        if let Some((columns, formats)) = portal.columns.as_ref().zip(formats) {
            let bytes = client
                .wire
                .send_with(|out| columns.write_row(&values, formats, &mut buffers, out))?;
            portal.count_sent(bytes);
            client.wire.flush_if_full().await?;
        }
        count += 1;
    }
    Ok(count)
}
