//! Finds the commands that a step needs from the host. Interop suites check the rest themselves.

/// Returns those of the names, separated by spaces, that are not on the `PATH`.
pub(super) fn missing(commands: &str) -> Vec<&str> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let exists = |name: &str| std::env::split_paths(&path).any(|it| it.join(name).is_file());
    commands.split_whitespace().filter(|name| !exists(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_commands_are_named() {
        assert_eq!(missing(""), [""; 0]);
        assert_eq!(
            missing("ottla-absent-a sh ottla-absent-b"),
            ["ottla-absent-a", "ottla-absent-b"]
        );
    }
}
