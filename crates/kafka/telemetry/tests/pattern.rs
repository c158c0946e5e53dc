//! The patterns that select the clients of a subscription.

use telemetry::Pattern;

#[test]
fn the_whole_property_is_matched() {
    let matches = |pattern: &str, text: &str| Pattern::new(pattern).unwrap().matches(text);
    assert!(matches("a.*", "abc"));
    assert!(matches("a|abc", "abc"));
    assert!(!matches("b", "abc"));
    assert!(!matches("abc", "abc\n"));
    for bad in ["(", "a)(b", "(?=a)a", r"(a)\1"] {
        assert!(Pattern::new(bad).is_err(), "{bad}");
    }
}
