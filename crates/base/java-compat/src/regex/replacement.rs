//! The replacement syntax of `Matcher.appendReplacement`.

/// Expands `$1`, `${name}` and backslash escapes. `groups` counts group 0 too.
pub(crate) fn expand<'t>(
    replacement: &str,
    groups: usize,
    names: &[(String, usize)],
    group: &dyn Fn(usize) -> &'t str,
) -> Result<String, String> {
    let mut out = String::new();
    let mut rest = replacement;
    while let Some(at) = rest.find(['$', '\\']) {
        out.push_str(&rest[..at]);
        let is_escape = rest[at..].starts_with('\\');
        rest = &rest[at + 1..];
        if is_escape {
            let escaped = rest.chars().next().ok_or("it ends with a backslash")?;
            out.push(escaped);
            rest = &rest[escaped.len_utf8()..];
        } else if let Some(named) = rest.strip_prefix('{') {
            let (name, after) = named.split_once('}').ok_or("a group name is not closed")?;
            let known = names.iter().find(|(known, _)| known == name);
            out.push_str(group(known.ok_or_else(|| format!("there is no group {name}"))?.1));
            rest = after;
        } else {
            let (number, digits) = group_number(rest.chars(), groups)
                .ok_or("$ must be followed by a group; write \\$ for a dollar sign")?;
            if number >= groups {
                return Err(format!("there is no group {number}"));
            }
            out.push_str(group(number));
            rest = &rest[digits..];
        }
    }
    out.push_str(rest);
    Ok(out)
}

/// Reads the first digit, and further ones while they name one of `groups`. Returns the number and
/// the count of digits.
pub(crate) fn group_number(
    text: impl Iterator<Item = char>,
    groups: usize,
) -> Option<(usize, usize)> {
    let mut digits = text.map_while(|c| c.to_digit(10)).map(|digit| digit as usize);
    let (mut number, mut count) = (digits.next()?, 1);
    for digit in digits {
        if number * 10 + digit >= groups {
            break;
        }
        (number, count) = (number * 10 + digit, count + 1);
    }
    Some((number, count))
}
