//! The patterns with which settings and commands select topics.

/// Whether `name` matches a pattern, in which `*` stands for any characters.
pub fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else {
        return pattern == name;
    };
    let middle = name.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    middle.and_then(|it| parts.try_fold(it, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_matches_any_characters_and_nothing_else_is_special() {
        for pattern in ["shop.orders", "*", "shop.*", "*orders", "s*.*s", "shop.**orders"] {
            assert!(matches(pattern, "shop.orders"), "{pattern}");
        }
        for pattern in ["", "shop", "sho..orders", "*order", "shop.o*.orders", "*d*p*"] {
            assert!(!matches(pattern, "shop.orders"), "{pattern}");
        }
    }
}
