//! Runs a transcript of paragraphs. The tests of `share` and `txn` include this file, too.

/// Returns the transcript with the actual effects, which `execute` returns for each command.
pub(crate) fn run(text: &str, mut execute: impl FnMut(&str) -> Vec<String>) -> String {
    let paragraphs = text.trim_end().split("\n\n").map(|paragraph| {
        let given = paragraph.lines().take_while(|line| *line != "----");
        let mut lines = Vec::from_iter(given.clone().map(str::to_owned));
        let mut commands = given.filter(|line| !line.starts_with('#')).peekable();
        if commands.peek().is_some() {
            lines.push("----".to_owned());
            lines.extend(commands.flat_map(&mut execute));
        }
        lines.join("\n")
    });
    Vec::from_iter(paragraphs).join("\n\n") + "\n"
}
