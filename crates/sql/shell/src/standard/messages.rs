//! Errors and notices as psql prints them.

use sql_syntax::{Position, StatementText};

/// The characters of a long line that are shown on each side of an error's position.
const CONTEXT_CHARS: usize = 60;

pub(super) fn field(fields: &[(u8, String)], wanted: u8) -> Option<&str> {
    fields.iter().find(|(code, _)| *code == wanted).map(|(_, text)| text.as_str())
}

/// The lines are counted from the start of the statement's script.
pub(super) fn text(fields: &[(u8, String)], statement: StatementText<'_>) -> String {
    let severity = field(fields, b'S').unwrap_or("ERROR");
    let mut lines = vec![format!("{severity}:  {}", field(fields, b'M').unwrap_or_default())];
    let position = field(fields, b'P').and_then(|it| it.parse::<usize>().ok());
    lines.extend(position.map(|at| marked_line(statement, at)));
    for (code, label) in [(b'D', "DETAIL"), (b'H', "HINT"), (b'W', "CONTEXT")] {
        lines.extend(field(fields, code).map(|text| format!("{label}:  {text}")));
    }
    // The statement itself is not repeated, since that of a connector has passwords.
    if severity == "ERROR" && position.is_none() && statement.position != Position::START {
        lines.push(format!("CONTEXT:  the statement at line {}", statement.position.line));
    }
    lines.join("\n")
}

/// `position` counts characters from 1.
fn marked_line(statement: StatementText<'_>, position: usize) -> String {
    let text = statement.text;
    let offset = text.char_indices().nth(position.saturating_sub(1));
    let (before, after) = text.split_at(offset.map_or(text.len(), |(at, _)| at));
    let line = statement.position.line as usize + before.matches('\n').count();
    let before: Vec<char> = before.rsplit('\n').next().unwrap_or_default().chars().collect();
    let after: Vec<char> = after.lines().next().unwrap_or_default().chars().collect();
    let skipped = before.len().saturating_sub(CONTEXT_CHARS);
    let dots = |is_cut: bool| if is_cut { "..." } else { "" };
    let head =
        format!("LINE {line}: {}{}", dots(skipped > 0), String::from_iter(&before[skipped..]));
    let tail = String::from_iter(after.iter().take(CONTEXT_CHARS));
    let indent = " ".repeat(head.chars().count());
    format!("{head}{tail}{}\n{indent}^", dots(after.len() > CONTEXT_CHARS)).replace('\t', " ")
}
