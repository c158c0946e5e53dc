//! The commands of the shell.

use super::glob::Glob;
use super::tree::Node;
use crate::error::Error;
use crate::terminal::Terminal;

/// A command: its name, its arguments for the usage, its description, and whether it works without
/// a terminal.
struct Command {
    name: &'static str,
    arguments: &'static str,
    about: &'static str,
    is_for_scripts: bool,
}

const fn command(
    name: &'static str,
    arguments: &'static str,
    about: &'static str,
    is_for_scripts: bool,
) -> Command {
    Command { name, arguments, about, is_for_scripts }
}

const COMMANDS: [Command; 10] = [
    command("cat", "targets [targets ...]", "Show the contents of metadata files.", true),
    command("cd", "[target]", "Set the current working directory.", false),
    command("exit", "", "Exit the metadata shell.", false),
    command("find", "[paths [paths ...]]", "Search for nodes in the directory hierarchy.", true),
    command("help", "", "Display this help message.", false),
    command("history", "[numEntriesToShow]", "Print command history.", false),
    command("ls", "[targets [targets ...]]", "List metadata nodes.", true),
    command("man", "cmd", "Show the help text for a specific command.", false),
    command("pwd", "", "Print the current working directory.", false),
    command(
        "tree",
        "targets [targets ...]",
        "Show the contents of metadata nodes in a tree structure.",
        true,
    ),
];

/// The next step after a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// The shell continues.
    Next,
    /// The shell ends.
    Exit,
}

/// The user of an interactive shell.
pub(super) struct Person<'a> {
    /// The previous command lines.
    pub(super) history: &'a [String],
    /// The width of the terminal in characters.
    pub(super) width: usize,
}

/// The tree, and the user's working directory.
pub(super) struct Shell {
    root: Node,
    /// The path of the working directory.
    working: Vec<String>,
}

impl Shell {
    pub(super) fn new(root: Node) -> Self {
        Self { root, working: Vec::new() }
    }

    /// Runs a command. An invalid command only prints a message.
    ///
    /// # Errors
    /// The output is closed.
    pub(super) fn run(
        &mut self,
        words: &[String],
        person: Option<&Person<'_>>,
        terminal: &mut Terminal,
    ) -> Result<Step, Error> {
        let Some((name, arguments)) = words.split_first() else { return Ok(Step::Next) };
        let known = || COMMANDS.iter().filter(|it| it.is_for_scripts || person.is_some());
        if !known().any(|it| it.name == name) {
            let mut like = known().filter(|it| it.name.starts_with(name.as_str()));
            let text = match (like.next(), like.next()) {
                (Some(one), None) => {
                    format!("invalid choice: '{name}': did you mean '{}'?", one.name)
                }
                _ => {
                    let names: Vec<String> = known().map(|it| format!("'{}'", it.name)).collect();
                    format!("invalid choice: '{name}' (choose from {})", names.join(", "))
                }
            };
            terminal.print(text)?;
            return Ok(Step::Next);
        }
        let paths: Vec<&str> =
            arguments.iter().map(String::as_str).filter(|path| !path.is_empty()).collect();
        match name.as_str() {
            "exit" => return Ok(Step::Exit),
            "cat" | "tree" if paths.is_empty() => terminal.print("too few arguments")?,
            "cat" => self.cat(&paths, terminal)?,
            "tree" => self.tree(&paths, terminal)?,
            "ls" => self.ls(or_here(&paths), person.map(|person| person.width), terminal)?,
            "find" => self.find(or_here(&paths), terminal)?,
            "cd" => self.cd(paths.first().copied().unwrap_or("/"), terminal)?,
            "pwd" => terminal.print(format!("/{}", self.working.join("/")))?,
            "history" => history(&paths, person, terminal)?,
            "man" => man(&paths, terminal)?,
            _ => help(terminal)?,
        }
        Ok(Step::Next)
    }

    /// Returns the nodes that match a path with wildcards, each with its path.
    fn find_all(&self, path: &str) -> Vec<(Vec<String>, &Node)> {
        let mut parts: Vec<&str> = Vec::new();
        let begin = if path.starts_with('/') { &[][..] } else { &self.working[..] };
        for part in begin.iter().map(String::as_str).chain(path.split('/')) {
            match part {
                "" | "." => {}
                ".." => drop(parts.pop()),
                part => parts.push(part),
            }
        }
        let mut found = vec![(Vec::new(), &self.root)];
        for part in parts {
            let glob = Glob::new(part);
            let mut next = Vec::new();
            for (path, node) in found {
                let Some(children) = node.children() else { continue };
                let matching: Vec<(&String, &Node)> = match &glob {
                    Glob::Name(name) => children.get_key_value(*name).into_iter().collect(),
                    Glob::Pattern(_) => {
                        children.iter().filter(|(name, _)| glob.matches(name)).collect()
                    }
                };
                next.extend(matching.into_iter().map(|(name, node)| {
                    let path = path.iter().chain([name]).cloned().collect();
                    (path, node)
                }));
            }
            found = next;
        }
        found
    }

    fn cat(&self, paths: &[&str], terminal: &mut Terminal) -> Result<(), Error> {
        for path in paths {
            let found = self.find_all(path);
            if found.is_empty() {
                terminal.print(format!("cat: {path}: No such file or directory."))?;
            }
            for (_, node) in found {
                match node {
                    Node::Directory(_) => terminal.print(format!("cat: {path}: Is a directory"))?,
                    Node::File(content) => terminal.print(content)?,
                }
            }
        }
        Ok(())
    }

    fn tree(&self, paths: &[&str], terminal: &mut Terminal) -> Result<(), Error> {
        for path in paths {
            let found = self.find_all(path);
            if found.is_empty() {
                terminal.print(format!("tree: {path}: No such file or directory."))?;
            }
            for (_, node) in found {
                let mut text = String::new();
                node.write(0, &mut text);
                terminal.out().write_all(text.as_bytes())?;
            }
        }
        Ok(())
    }

    fn ls(
        &self,
        paths: &[&str],
        width: Option<usize>,
        terminal: &mut Terminal,
    ) -> Result<(), Error> {
        let (mut files, mut directories) = (Vec::new(), Vec::new());
        for path in paths {
            let found = self.find_all(path);
            if found.is_empty() {
                terminal.print(format!("ls: {path}: no such file or directory."))?;
            }
            for (path, node) in found {
                let name = path.last().cloned().unwrap_or_else(|| "/".to_owned());
                match node.children() {
                    Some(children) => directories.push((name, children)),
                    None => files.push(name),
                }
            }
        }
        let names: Vec<&str> = files.iter().map(String::as_str).collect();
        columns(&names, width, terminal)?;
        let is_named = !files.is_empty() || directories.len() > 1;
        let mut is_first = files.is_empty();
        for (name, children) in directories {
            let names: Vec<&str> = children.keys().map(String::as_str).collect();
            if is_named {
                let gap = if is_first { "" } else { "\n" };
                is_first = false;
                if !names.is_empty() {
                    terminal.print(format!("{gap}{name}:"))?;
                }
            }
            columns(&names, width, terminal)?;
        }
        Ok(())
    }

    fn find(&self, paths: &[&str], terminal: &mut Terminal) -> Result<(), Error> {
        for path in paths {
            let found = self.find_all(path);
            if found.is_empty() {
                terminal.print(format!("find: {path}: no such file or directory."))?;
            }
            for (_, node) in found {
                tell_below(path, node, terminal)?;
            }
        }
        Ok(())
    }

    fn cd(&mut self, path: &str, terminal: &mut Terminal) -> Result<(), Error> {
        let found: Vec<(Vec<String>, bool)> = self
            .find_all(path)
            .into_iter()
            .map(|(path, node)| (path, node.children().is_some()))
            .collect();
        if found.is_empty() {
            terminal.print(format!("cd: {path}: no such directory."))?;
        }
        for (names, is_directory) in found {
            if is_directory {
                self.working = names;
            } else {
                terminal.print(format!("cd: {path}: not a directory."))?;
            }
        }
        Ok(())
    }
}

fn or_here<'a, 'b>(paths: &'b [&'a str]) -> &'b [&'a str] {
    if paths.is_empty() { &["."] } else { paths }
}

fn tell_below(path: &str, node: &Node, terminal: &mut Terminal) -> Result<(), Error> {
    terminal.print(path)?;
    for (name, child) in node.children().into_iter().flatten() {
        let slash = if path == "/" { "" } else { "/" };
        tell_below(&format!("{path}{slash}{name}"), child, terminal)?;
    }
    Ok(())
}

/// Prints names in as many columns as fit; one per line without a terminal.
fn columns(names: &[&str], width: Option<usize>, terminal: &mut Terminal) -> Result<(), Error> {
    let longest = |names: &[&str]| names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let widths_of = |lines: usize| -> Vec<usize> {
        names.chunks(lines.max(1)).map(|column| longest(column) + 2).collect()
    };
    let fits =
        |lines: &usize| width.is_some_and(|width| widths_of(*lines).iter().sum::<usize>() <= width);
    let lines = (1..names.len()).find(fits).unwrap_or(names.len());
    let widths = widths_of(lines);
    for line in 0..lines {
        let cells = widths.iter().enumerate().filter_map(|(column, width)| {
            names.get(column * lines + line).map(|name| format!("{name:width$}"))
        });
        terminal.print(cells.collect::<String>().trim_end())?;
    }
    Ok(())
}

fn history(
    arguments: &[&str],
    person: Option<&Person<'_>>,
    terminal: &mut Terminal,
) -> Result<(), Error> {
    let typed = person.map_or(&[][..], |person| person.history);
    let wanted = match arguments.first().map(|text| text.parse::<usize>()) {
        Some(Ok(count)) => count,
        Some(Err(_)) => {
            terminal.print("history: expected a number of entries")?;
            return Ok(());
        }
        None => usize::MAX,
    };
    let first = typed.len().saturating_sub(wanted);
    for (at, line) in typed.iter().enumerate().skip(first) {
        terminal.print(format!("{at:5}  {line}"))?;
    }
    Ok(())
}

fn man(arguments: &[&str], terminal: &mut Terminal) -> Result<(), Error> {
    let Some(name) = arguments.first() else {
        terminal.print("too few arguments")?;
        return Ok(());
    };
    match COMMANDS.iter().find(|command| command.name == *name) {
        Some(command) => {
            let usage = format!("usage: {name} {}", command.arguments);
            terminal.print(format!("{name}: {}\n\n{}", command.about, usage.trim_end()))?;
        }
        None => terminal
            .print(format!("man: unknown command {name}. Type help to get a list of commands."))?,
    }
    Ok(())
}

fn help(terminal: &mut Terminal) -> Result<(), Error> {
    terminal.print("Welcome to the metadata shell.\n")?;
    for command in &COMMANDS {
        terminal.print(format!("  {:22} {}", command.name, command.about))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(lines: &[&str]) -> String {
        let names = ["a", "b"].map(|name| (name, Node::file(name.to_uppercase())));
        let root = [("x", Node::directory(names)), ("y", Node::file("z"))];
        let mut shell = Shell::new(Node::directory(root));
        let (mut terminal, shown) = Terminal::recording();
        let history = ["first".to_owned()];
        let person = Person { history: &history, width: 40 };
        for line in lines {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            shell.run(&words, Some(&person), &mut terminal).unwrap();
        }
        terminal.flush().unwrap();
        shown.text()
    }

    #[test]
    fn the_tree_is_walked_like_files() {
        assert_eq!(check(&["ls"]), "x  y\n");
        assert_eq!(check(&["cd x", "pwd", "cat a ../y", "cat *"]), "/x\nA\nz\nA\nB\n");
        assert_eq!(check(&["tree /"]), "x:\n  a:\n    A\n  b:\n    B\ny:\n  z\n");
        assert_eq!(check(&["find x"]), "x\nx/a\nx/b\n");
        assert_eq!(
            check(&["cd y", "cd q"]),
            "cd: y: not a directory.\ncd: q: no such directory.\n"
        );
        assert_eq!(check(&["ls x y"]), "y\n\nx:\na  b\n");
        assert_eq!(check(&["history"]), "    0  first\n");
        assert_eq!(check(&["l"]), "invalid choice: 'l': did you mean 'ls'?\n");
    }
}
