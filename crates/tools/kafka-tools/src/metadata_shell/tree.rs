//! A tree of directories and files.

use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) enum Node {
    /// The children by name.
    Directory(BTreeMap<String, Node>),
    /// The content of the file.
    File(String),
}

impl Node {
    pub(super) fn directory<N: Into<String>>(nodes: impl IntoIterator<Item = (N, Self)>) -> Self {
        Self::Directory(nodes.into_iter().map(|(name, node)| (name.into(), node)).collect())
    }

    pub(super) fn file(content: impl ToString) -> Self {
        Self::File(content.to_string())
    }

    /// Returns the children of a directory; `None` for a file.
    pub(super) fn children(&self) -> Option<&BTreeMap<String, Self>> {
        match self {
            Self::Directory(nodes) => Some(nodes),
            Self::File(_) => None,
        }
    }

    /// Writes the node and everything below it, indented by depth.
    pub(super) fn write(&self, depth: usize, text: &mut String) {
        let indent = "  ".repeat(depth);
        match self {
            Self::File(content) => *text += &format!("{indent}{content}\n"),
            Self::Directory(nodes) => {
                for (name, node) in nodes {
                    *text += &format!("{indent}{name}:\n");
                    node.write(depth + 1, text);
                }
            }
        }
    }
}
