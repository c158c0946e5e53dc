//! Counts constructs that are being phased out, so that their numbers can only fall.

use super::{Complaint, SourceFile, rust};

struct Ratchet {
    what: &'static str,
    instead: &'static str,
    count: fn(&str) -> usize,
    allowed: usize,
}

const RATCHETS: &[Ratchet] = &[
    Ratchet {
        what: "tuple parameters",
        instead: "use separate parameters or a struct",
        count: tuple_parameters,
        allowed: 487,
    },
    Ratchet {
        what: "statements of the form `let (a, b) = (x, y)`",
        instead: "write one statement for each value",
        count: joined_bindings,
        allowed: 3504,
    },
    Ratchet {
        what: "tuple fields of a closure's parameter, such as `it.0`",
        instead: "name the fields in a pattern or a struct",
        count: numbered_fields,
        allowed: 929,
    },
    Ratchet {
        what: "results with a `String` as error",
        instead: "use an error type",
        count: string_errors,
        allowed: 475,
    },
    Ratchet {
        what: "errors that are discarded after `.await`",
        instead: "return the error, or show the result as unknown (`client_core::Partial`)",
        count: discarded_errors,
        allowed: 219,
    },
    Ratchet {
        what: "uses of the owner `system`, which no revocation suspends",
        instead: "store the user who asks for the object",
        count: |code| code.matches("Ownership::System").count(),
        allowed: 7,
    },
];

pub(super) fn check(files: &[SourceFile], complaints: &mut Vec<Complaint>) {
    for Ratchet { what, instead, count, allowed } in RATCHETS {
        let sources = files.iter().filter(|file| {
            file.path.starts_with("crates") && file.path.extension().is_some_and(|it| it == "rs")
        });
        let found: usize = sources.map(|file| count(rust::code_and_tests(file).0)).sum();
        if found != *allowed {
            let remedy = if found > *allowed { instead } else { "lower the allowed number" };
            let what = format!("{found} {what}, and {allowed} are allowed: {remedy}");
            complaints.push(Complaint { file: file!().into(), line: None, what });
        }
    }
}

/// Counts tuple patterns with a tuple type, such as `(epoch, link): (i32, &str)`.
fn tuple_parameters(code: &str) -> usize {
    code.matches("): (").count()
}

/// Counts the `let` statements that build a tuple only to take it apart.
fn joined_bindings(code: &str) -> usize {
    let is_joined = |rest: &&str| {
        let Some((pattern, value)) = rest.split_once('=') else { return false };
        // A pattern with a type or a block is another construct.
        let is_plain = pattern.trim_end().ends_with(')') && !pattern.contains([':', ';', '{']);
        is_plain && value.trim_start().strip_prefix('(').is_some_and(is_rest_of_statement)
    };
    code.split("let (").skip(1).filter(is_joined).count()
}

/// Whether the parenthesis that was opened before `rest` is closed by the end of its statement.
fn is_rest_of_statement(rest: &str) -> bool {
    let mut depth = 1;
    let end = rest.find(|next| {
        depth += i32::from(next == '(') - i32::from(next == ')');
        depth == 0
    });
    end.is_some_and(|end| rest[end..].starts_with(");"))
}

fn numbered_fields(code: &str) -> usize {
    let is_field = |at: usize| {
        let is_in_name = code[..at].ends_with(|it: char| it.is_alphanumeric() || it == '_');
        !is_in_name && code[at + "it.".len()..].starts_with(|it: char| it.is_ascii_digit())
    };
    code.match_indices("it.").filter(|(at, _)| is_field(*at)).count()
}

fn string_errors(code: &str) -> usize {
    let has_string_error = |rest: &str| {
        let (mut depth, mut previous) = (1, ' ');
        let end = rest.find(|next| {
            depth += i32::from(next == '<') - i32::from(next == '>' && previous != '-');
            previous = next;
            depth == 0
        });
        end.is_some_and(|end| rest[..end].ends_with(", String"))
    };
    let results = code.match_indices("Result<");
    results.filter(|(at, start)| has_string_error(&code[at + start.len()..])).count()
}

/// Counts the calls that turn an awaited error into a value that a success could also have. Many are
/// harmless, but a new one needs a reason. `unwrap_or_else(|error| ..)` uses its error.
fn discarded_errors(code: &str) -> usize {
    const CALLS: [&str; 7] = [
        ".ok()",
        ".unwrap_or(",
        ".unwrap_or_default()",
        ".unwrap_or_else(|_|",
        ".is_ok()",
        ".is_ok_and(",
        ".map_or(",
    ];
    let discards = |rest: &&str| CALLS.iter().any(|call| rest.trim_start().starts_with(call));
    code.split(".await").skip(1).filter(discards).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_error_type_counts() {
        assert_eq!(string_errors("Result<Map<K, String>, Error>; Result<String>"), 0);
        assert_eq!(string_errors("Result<Result<fn() -> u8, String>, String>"), 2);
    }

    #[test]
    fn an_error_counts_if_it_is_awaited_and_not_used() {
        assert_eq!(discarded_errors("a.await.ok(); b.await\n    .unwrap_or_default()"), 2);
        assert_eq!(discarded_errors("a.parse().ok(); b.await?.ok(); c.await.ok_or(d)"), 0);
        assert_eq!(discarded_errors("a.await.unwrap_or_else(|error| show(error))"), 0);
    }

    #[test]
    fn a_binding_counts_only_if_its_value_is_a_tuple_expression() {
        assert_eq!(joined_bindings("let (a, mut b) = (f(1), 2); let (c, d) =\n    (x, y);"), 2);
        assert_eq!(joined_bindings("let (a, b) = f(x, y); let (c, d) = (x, y).split();"), 0);
        assert_eq!(joined_bindings("let (Some(a), Some(b)) = (x, y) else { return };"), 0);
        assert_eq!(joined_bindings("if let (1, b) = (x, y) { f(b); }"), 0);
    }

    #[test]
    fn a_numbered_field_counts_only_on_a_parameter_without_a_name() {
        assert_eq!(numbered_fields("|it| it.0 + it.1.len() + it.count"), 2);
        assert_eq!(numbered_fields("self.0 + limit.0"), 0);
    }

    #[test]
    fn a_tuple_counts_only_if_it_is_destructured() {
        assert_eq!(tuple_parameters("fn f(address: (Str, u16), (a, b): (u8, u8))"), 1);
    }
}
