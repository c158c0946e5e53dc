//! Reads offsets from a CSV file with the columns `topic,partition,offset`. The group may come
//! first.

use std::collections::BTreeMap;

use client_core::Partitions;
use wire::Str;

use crate::error::Error;

/// The new offsets by group.
pub(crate) type Plan = BTreeMap<Str, Partitions<i64>>;

/// Parses a file. If its lines have no group, they apply to the only group in the options.
///
/// # Errors
/// A line has another format.
pub(crate) fn parse(text: &str, groups: &[String]) -> Result<Plan, Error> {
    // Spreadsheets write semicolons where numbers have a comma, and tabs into Unicode text.
    let separator = [',', ';', '\t'].into_iter().find(|sign| text.contains(*sign)).unwrap_or(',');
    let lines: Vec<Vec<&str>> = text
        .lines()
        .map(|line| line.split(separator).map(|cell| cell.trim().trim_matches('"')).collect())
        .filter(|cells: &Vec<&str>| cells.iter().any(|cell| !cell.is_empty()))
        .collect();
    let is_short = lines.first().is_some_and(|cells| cells.len() == 3);
    let mut plan = Plan::new();
    for cells in &lines {
        let (group, rest) = match (&cells[..], groups) {
            (rest @ [_, _, _], [group]) if is_short => (group.as_str(), rest),
            ([group, rest @ ..], _) if rest.len() == 3 && !is_short => (*group, rest),
            _ => return Err(unreadable(cells)),
        };
        let partition = rest[1].parse::<i32>().map_err(|_| unreadable(cells))?;
        let offset = rest[2].parse::<i64>().map_err(|_| unreadable(cells))?;
        let key = (Str::copy_from(rest[0]), partition);
        plan.entry(Str::copy_from(group)).or_default().insert(key, offset);
    }
    Ok(plan)
}

fn unreadable(cells: &[&str]) -> Error {
    let line = cells.join(",");
    Error::Refused(format!(
        "invalid CSV line '{line}': expected 'topic,partition,offset' with a single --group, or \
         'group,topic,partition,offset'"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_for_one_group_or_name_groups() {
        let one = ["g".to_owned()];
        let two = ["g".to_owned(), "h".to_owned()];
        let expected: Plan = BTreeMap::from([("g".into(), BTreeMap::from([(("t".into(), 1), 7)]))]);
        assert_eq!(parse("t,1,7\n", &one).unwrap(), expected);
        assert_eq!(parse("g,t,1,7\n", &two).unwrap(), expected);
        assert_eq!(parse("g,t,1,7", &one).unwrap(), expected);
        for saved_by_a_spreadsheet in ["t;1;7\r\n;;\r\n", "t\t1\t7\n", "\"t\",1,7\n,,\n"] {
            assert_eq!(parse(saved_by_a_spreadsheet, &one).unwrap(), expected);
        }
        assert!(parse("t,1,7", &two).is_err() && parse("t,x,7", &one).is_err());
        assert!(parse("t,1,7\ng,t,1,7", &one).is_err());
    }
}
