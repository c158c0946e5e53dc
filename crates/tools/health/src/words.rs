//! Numbers and times in sentences.

/// `1,204`.
pub fn grouped(number: impl ToString) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

pub fn count(count: impl ToString, one: &str, many: &str) -> String {
    let count = count.to_string();
    let word = if count == "1" { one } else { many };
    format!("{} {word}", grouped(count))
}

/// `512 B` or `1.5 GiB`.
pub fn bytes(count: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut size = count as f64;
    let mut unit = 0;
    while size >= 1024.0 && unit + 1 < units.len() {
        size /= 1024.0;
        unit += 1;
    }
    if unit == 0 { format!("{count} B") } else { format!("{size:.1} {}", units[unit]) }
}

/// `40 s`, `5 min`, `2 h 10 min` or `3 days`.
pub fn duration(ms: u64) -> String {
    let seconds = ms / 1_000;
    let (minutes, hours) = (seconds / 60 % 60, seconds / 3_600);
    match (hours, minutes) {
        (0, 0) => format!("{seconds} s"),
        (0, _) => format!("{minutes} min"),
        (..24, 0) => format!("{hours} h"),
        (..24, _) => format!("{hours} h {minutes} min"),
        _ => count(hours / 24, "day", "days"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_times_are_read_at_once() {
        assert_eq!(count(1, "record", "records"), "1 record");
        assert_eq!(count(1_204_000, "record", "records"), "1,204,000 records");
        let told = [59_999, 300_000, 7_200_000, 7_800_000, 172_800_000].map(duration);
        assert_eq!(told, ["59 s", "5 min", "2 h", "2 h 10 min", "2 days"]);
    }
}
