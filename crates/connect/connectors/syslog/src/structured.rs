//! The structured data of RFC 5424.

/// An element: its id, and its values by name.
pub(crate) type Element<'a> = (&'a str, Vec<(&'a str, String)>);

/// Takes the elements from the beginning of a text, or `-` for none, and returns what follows.
pub(crate) fn take(text: &str) -> Option<(Vec<Element<'_>>, &str)> {
    if let Some(rest) = text.strip_prefix('-') {
        return (rest.is_empty() || rest.starts_with(' ')).then_some((Vec::new(), rest));
    }
    let (mut elements, mut rest) = (Vec::new(), text);
    while let Some(inner) = rest.strip_prefix('[') {
        let end = inner.find([' ', ']']).filter(|end| *end > 0)?;
        let (id, mut inner) = inner.split_at(end);
        let mut values = Vec::new();
        rest = loop {
            inner = inner.trim_start_matches(' ');
            if let Some(rest) = inner.strip_prefix(']') {
                break rest;
            }
            let (name, quoted) = inner.split_once("=\"")?;
            let (value, after) = unquoted(quoted)?;
            values.push((name, value));
            inner = after;
        };
        elements.push((id, values));
    }
    (!elements.is_empty()).then_some((elements, rest))
}

/// Reads a value up to its closing quote.
fn unquoted(text: &str) -> Option<(String, &str)> {
    let (mut value, mut rest) = (String::new(), text);
    loop {
        let end = rest.find(['"', '\\'])?;
        value.push_str(&rest[..end]);
        let after = &rest[end + 1..];
        if rest[end..].starts_with('"') {
            return Some((value, after));
        }
        let sign = after.chars().next()?;
        // A backslash before any other sign stands for itself.
        if !matches!(sign, '"' | '\\' | ']') {
            value.push('\\');
        }
        value.push(sign);
        rest = &after[sign.len_utf8()..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_with_quotes_and_brackets() {
        let text = r#"[a@1 x="1" y="\"q\" \\ \] \n"][b] rest"#;
        let (elements, rest) = take(text).expect("the tables are readable");
        let values = vec![("x", "1".to_owned()), ("y", r#""q" \ ] \n"#.to_owned())];
        assert_eq!((elements, rest), (vec![("a@1", values), ("b", vec![])], " rest"));
        assert_eq!(take("- x"), Some((vec![], " x")));
        for wrong in ["", "x", "-x", "[", "[]", "[a", "[a x]", r#"[a x="1]"#, r#"[a x="1\"#] {
            assert_eq!(take(wrong), None, "{wrong}");
        }
    }
}
