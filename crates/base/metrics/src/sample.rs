//! Reads the lines that [`Text`](crate::Text) writes.

/// One line with a value.
#[derive(Clone, Copy, Debug)]
pub struct Sample<'a> {
    pub name: &'a str,
    /// The name with the labels.
    pub series: &'a str,
    pub value: &'a str,
}

impl<'a> Sample<'a> {
    /// Returns `None` for a comment.
    pub fn parse(line: &'a str) -> Option<Self> {
        let (series, value) =
            line.trim_end().rsplit_once(' ').filter(|_| !line.starts_with('#'))?;
        Some(Self { name: series.split_once('{').map_or(series, |it| it.0), series, value })
    }

    /// The names and unescaped values of the labels.
    pub fn labels(&self) -> impl Iterator<Item = (&'a str, String)> + use<'a> {
        let mut rest: &'a str = &self.series[self.name.len()..];
        std::iter::from_fn(move || {
            let (name, quoted) = rest.split_once("=\"")?;
            let (value, after) = unquote(quoted);
            rest = after;
            Some((name.trim_start_matches(['{', ',']), value))
        })
    }

    /// The value of a label; empty if there is none.
    pub fn label(&self, name: &str) -> String {
        self.labels().find(|it| it.0 == name).unwrap_or_default().1
    }
}

/// Escapes the value of a label.
pub fn escape(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// Reads a label's value up to its closing quote. Also returns what follows.
fn unquote(text: &str) -> (String, &str) {
    let (mut value, mut chars) = (String::new(), text.chars());
    loop {
        match chars.next() {
            None | Some('"') => return (value, chars.as_str()),
            Some('\\') => value.extend(chars.next().map(|it| if it == 'n' { '\n' } else { it })),
            Some(other) => value.push(other),
        }
    }
}
