//! Dates and times as databases read them.

const DAY: i64 = 86_400_000_000;

/// Returns year, month and day of a number of days since 1970, in the Gregorian calendar also for
/// times before it.
pub(crate) fn civil(days: i64) -> (i64, u8, u8) {
    // Eras of 400 years that begin on the 1st of March: the leap day is then the last of a year.
    let shifted = days.saturating_add(719_468);
    let (era, day) = (shifted.div_euclid(146_097), shifted.rem_euclid(146_097));
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let in_year = day - (365 * year + year / 4 - year / 100);
    let month = (5 * in_year + 2) / 153;
    let day = in_year - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    (year + era * 400 + i64::from(month <= 2), month as u8, day as u8)
}

/// A date; years before the first have `BC`, as PostgreSQL has them.
pub(crate) fn date(days: i64) -> String {
    let (year, month, day) = civil(days);
    match year {
        1.. => format!("{year:04}-{month:02}-{day:02}"),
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
    let (hour, minute, second, micros) = clock(micros);
    match micros {
        0 => format!("{hour:02}:{minute:02}:{second:02}"),
        _ => format!("{hour:02}:{minute:02}:{second:02}.{micros:06}"),
    }
}

/// A date with a time.
pub(crate) fn timestamp(micros: i64) -> String {
    let text = date(micros.div_euclid(DAY));
    let time = time(micros.rem_euclid(DAY));
    match text.strip_suffix(" BC") {
        Some(date) => format!("{date} {time} BC"),
        None => format!("{text} {time}"),
    }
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
