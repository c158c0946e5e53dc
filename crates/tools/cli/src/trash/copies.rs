//! Ends an erasure: waits for it, and names what still has a copy.

use client_core::Admin;
use kafka_tools::error::Error;
pub(crate) use undo::Erased;

use crate::show::printable;
use crate::{Context, advice};

/// Waits until the files of deleted topics are gone.
pub(crate) async fn await_topics(admin: &Admin, topics: &[Erased]) -> Result<(), Error> {
    for topic in topics {
        admin.await_erased_topic(topic.id).await?;
    }
    Ok(())
}

/// Prints a line for each place that the erasure has not reached.
pub(crate) async fn name(context: &mut Context<'_>, topics: &[Erased]) -> Result<(), Error> {
    if topics.is_empty() {
        return Ok(());
    }
    let lines = undo::remaining_copies(&context.admin, topics).await.map_err(|error| {
        let reason = advice::shown(&Error::from(error));
        Error::Refused(format!("the erasure is done, but its other copies are unknown: {reason}"))
    })?;
    for line in lines {
        context.terminal.print_error(format!("not erased: {}", printable(&line)));
    }
    Ok(())
}
