//! The statement that would create a relation as it is now.

use sql_syntax::{Token, tokenize};

use crate::{Catalog, Declaration};

impl Catalog {
    /// Returns a relation's CREATE for display, with the options that ALTER has set since.
    pub fn create_statement(&self, declaration: &Declaration) -> String {
        let mut text = declaration.statement.clone();
        let query = self.source(&declaration.name).and_then(|it| self.creator(it));
        if let Some(plan) = query.and_then(|it| it.plan().ok()?.maintenance()?.plan.as_ref()) {
            text = with_option(&text, "parallelism", &plan.options.parallelism.to_string(), "1");
            if let Some(topic) = &plan.options.dead_letter_topic {
                text = with_option(&text, "dead_letter_topic", &format!("'{topic}'"), "");
            }
        }
        declaration.annotated(&text)
    }
}

/// Returns a view's CREATE with this value of an option. `default` is the value that needs none.
fn with_option(create: &str, name: &str, value: &str, default: &str) -> String {
    // Nothing before the query has AS, which is reserved.
    let head: Vec<_> = tokenize(create).take_while(|it| !it.is("AS")).collect();
    let end = |token: &Token<'_>| token.offset + token.text.len();
    let is_given =
        |it: &&[Token<'_>; 3]| it[0].unquoted().eq_ignore_ascii_case(name) && it[1].is("=");
    let has_options = head.array_windows().any(|[word, next]| word.is("WITH") && next.is("("));
    let mut text = create.to_owned();
    if let Some([_, _, given]) = head.array_windows().find(is_given) {
        if given.unquoted() != value.trim_matches('\'') {
            text.replace_range(given.offset..end(given), value);
        }
    } else if let Some(last) = head.last().filter(|_| value != default) {
        if has_options {
            text.insert_str(last.offset, &format!(", {name} = {value}"));
        } else {
            text.insert_str(end(last), &format!(" WITH ({name} = {value})"));
        }
    }
    text
}
