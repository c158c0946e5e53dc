//! Dates and times as databases read them.

use connector_io::logical::time::{format_date, format_time, push_time};

const DAY: i64 = 86_400_000_000;

/// A date; years before the first have `BC`, as PostgreSQL has them.
pub(crate) fn date(days: i64) -> String {
    let (year, month, day) = calendar::date(days);
    match year {
        1.. => format_date(days),
        _ => format!("{:04}-{month:02}-{day:02} BC", 1 - year),
    }
}

/// Hours, minutes, seconds and microseconds of a part of a day.
pub(crate) fn clock(micros: i64) -> (i64, u8, u8, u32) {
    let (seconds, micros) = (micros.div_euclid(1_000_000), micros.rem_euclid(1_000_000));
    let (hours, rest) = (seconds.div_euclid(3600), seconds.rem_euclid(3600));
    (hours, (rest / 60) as u8, (rest % 60) as u8, micros as u32)
}

/// A time of day.
pub(crate) fn time(micros: i64) -> String {
    format_time(i128::from(micros) * 1_000)
}

/// A date with a time.
pub(crate) fn timestamp(micros: i64) -> String {
    let mut text = date(micros.div_euclid(DAY));
    let era = text.split_off(text.trim_end_matches(" BC").len());
    text.push(' ');
    push_time(&mut text, i128::from(micros.rem_euclid(DAY)) * 1_000);
    text + &era
}

/// The days and the part of a day of a timestamp.
pub(crate) fn days_and_rest(micros: i64) -> (i64, i64) {
    (micros.div_euclid(DAY), micros.rem_euclid(DAY))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_times_are_written() {
        assert_eq!(date(0), "1970-01-01");
        assert_eq!(date(11_016), "2000-02-29");
        assert_eq!(date(-719_163), "0001-12-31 BC");
        assert_eq!(date(2_932_896), "9999-12-31");
        assert_eq!(time(3_661_000_001), "01:01:01.000001");
        assert_eq!(timestamp(-1), "1969-12-31 23:59:59.999999");
        for extreme in [i64::MIN, i64::MAX] {
            assert!(timestamp(extreme).contains('-') && date(extreme).contains('-'));
        }
    }
}
