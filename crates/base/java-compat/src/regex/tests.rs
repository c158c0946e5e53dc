//! The expected results are those of OpenJDK 17.

use super::*;

#[test]
fn whole_texts_match_as_in_java() {
    let cases = [
        (r"^(?!_).*", "orders", "_schemas"),
        (r"\Qa.b\E+", "a.bb", "axb"),
        (r"\p{Alpha}+", "abc", "äbc"),
        (r"\p{L}+", "äbc", "a1"),
        (r"\p{IsGreek}\P{Lu}", "αb", "αB"),
        (r"a\Z\n?", "a\n", "a\n\n"),
        (r"a\hb", "a\u{a0}b", "aab"),
        (r"(a|b)\1", "bb", "ab"),
        (r"(?<x>a)(b)\k<x>\2", "abab", "abba"),
        (r"\d\w\s", "1_ ", "١_ "),
        (r"(?U)\w", "ä", "-"),
        (r"(?i)[a-c]é", "Bé", "BÉ"),
        (r"(?iu)é", "É", "e"),
        (r"a((?i)b)c", "aBc", "aBC"),
        (r"[a-z&&[^aeiou]]", "b", "e"),
        (r"[]\w-.~~]+", "]a-.~", "["),
        (r"a.b", "a-b", "a\rb"),
        (r"^a$", "a", "a\n"),
        (r"^?a$*\R{2}", "a\r\n\n", "a\r\n"),
        (r"a*+a|b", "b", "aa"),
        ("(?x) a b # c\n d", "abd", "a b d"),
        (r"\u00e4\uD83D\uDE00\0101\x41\cJ\<", "ä😀AA\n<", ""),
    ];
    for (pattern, good, bad) in cases {
        let regex = Regex::new(pattern).expect(pattern);
        assert_eq!((regex.matches(good), regex.matches(bad)), (Ok(true), Ok(false)), "{pattern}");
    }
    assert_eq!(Regex::case_insensitive("public.t").and_then(|r| r.matches("Public.T")), Ok(true));
}

#[test]
fn a_search_finds_parts() {
    let found = |pattern, text| Regex::new(pattern).and_then(|regex| regex.find(text));
    assert_eq!(found("b+", "abc"), Ok(true));
    assert_eq!(found("^b", "a\nb"), Ok(false));
    assert_eq!(found("(?m)^b$", "a\nb\nc"), Ok(true));
    assert_eq!(found("b$", "ab\n"), Ok(true));
    assert_eq!(found("^(?!admin)", "admin"), Ok(false));
}

#[test]
fn invalid_and_unsupported_expressions_are_rejected() {
    let deep = "(".repeat(100) + &")".repeat(100);
    let invalid = ["(", "a)(b", "*a", "a**", "a{", "a{2,1}", "[a", "[b-a]", r"\y", "(?P<a>b)"];
    for pattern in invalid.into_iter().chain([r"\G", r"\X", r"\p{InGreek}", "\\", &deep]) {
        assert!(matches!(Regex::new(pattern), Err(Error::Syntax { .. })), "{pattern}");
    }
}

#[test]
fn endless_backtracking_is_an_error_and_not_a_mismatch() {
    let regex = Regex::new(r"((a|aa)(?=a))+\2b").expect("valid");
    assert!(matches!(regex.matches(&("a".repeat(60) + "cb")), Err(Error::Backtracking { .. })));
}

#[test]
fn replacements_are_those_of_java() {
    let replaced = |pattern, text, with| Regex::new(pattern)?.replace_whole(text, with);
    let some = |text: &str| Ok(Some(text.to_owned()));
    assert_eq!(replaced(r"(.*)-v(\d+)", "orders-v12", "$1_$2"), some("orders_12"));
    assert_eq!(replaced("a(?<rest>.*)", "abc", "${rest}$10"), some("bcbc0"));
    assert_eq!(replaced("(.*)", "a", r"\$1"), some("$1"));
    assert_eq!(replaced("a|ab", "ab", "x"), some("xb"));
    assert_eq!(replaced("orders", "my-orders", "x"), Ok(None));
    for invalid in ["$2", "a$", "${b}", "\\"] {
        assert!(matches!(replaced("(a)", "a", invalid), Err(Error::Replacement { .. })));
    }
}

#[test]
fn no_expression_panics() {
    let pieces: Vec<&str> =
        r"a ä ( ) [ ] { } \ ? * + | ^ $ - & < > = ! : , 1 x u Q E p k # (?x) \p{ \u \0"
            .split(' ')
            .collect();
    let mut state = 7_u64;
    for _ in 0..3_000 {
        let mut pattern = String::new();
        for _ in 0..6 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            pattern.push_str(pieces[(state >> 33) as usize % pieces.len()]);
        }
        // What matches as a whole is also found.
        if let Ok(regex) = Regex::new(&pattern)
            && regex.matches("a") == Ok(true)
        {
            assert_eq!(regex.find("a"), Ok(true), "{pattern}");
        }
    }
}
