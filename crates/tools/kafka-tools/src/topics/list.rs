//! `kafka-topics --list`.

use super::{Context, Error};

pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    for name in context.topics().await? {
        context.terminal.print(&*name)?;
    }
    Ok(())
}
