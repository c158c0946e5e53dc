//! `kafka-consumer-groups --list` and `--validate-regex`.

use super::{Context, Error};
use crate::group_tool::words;
use crate::options::Given;
use crate::pattern;
use crate::table::padded;
use crate::terminal::Terminal;

pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let given = context.given;
    let (with_type, with_state) = (given.has("type"), given.has("state"));
    let (known, states) = (context.kind.types(), context.kind.states());
    let types = words(given, "type", "Invalid types list", "Valid types are", known)?;
    let states = words(given, "state", "Invalid state list", "Valid states are", states)?;
    let groups = context.listed(&states, &types).await?;
    if !with_type && !with_state {
        for group in groups {
            context.terminal.print(&*group.group_id)?;
        }
        return Ok(());
    }
    let width = groups.iter().map(|group| group.group_id.chars().count()).max().unwrap_or(0);
    let width = width.max(15) + 10;
    let mut line = |group: &str, group_type: &str, state: &str| {
        let mut cells = vec![(group, width)];
        cells.extend(with_type.then_some((group_type, 20)));
        cells.extend(with_state.then_some((state, 20)));
        context.terminal.print(padded(cells))
    };
    line("GROUP", "TYPE", "STATE")?;
    for group in &groups {
        let name = known.iter().find(|known| known.eq_ignore_ascii_case(&group.group_type));
        line(&group.group_id, name.copied().unwrap_or("Unknown"), &group.group_state)?;
    }
    Ok(())
}

/// Reports whether brokers accept a regular expression.
pub(super) fn validate_regex(given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let text = given.one("validate-regex")?.unwrap_or_default();
    terminal.print(match pattern::check_subscription(text) {
        Ok(()) => format!("The regular expression `{text}` is valid."),
        Err(reason) => format!("The regular expression `{text}` is invalid: {reason}."),
    })?;
    Ok(())
}
