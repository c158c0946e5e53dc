//! Clients are held up for exactly as long as Apache Kafka holds them up (kafka-semantics 177).

use security::quota::{QuotaWindow, Rate};

/// The output of `interop/java/QuotaWaits.java`.
const RECORDED: &str = include_str!("kafka/quota-waits.txt");

#[test]
fn kafka_semantics_177_waits_are_those_of_apache_kafka() {
    let (mut rate, mut window, mut bound) = (Rate::default(), QuotaWindow::new(1, 1), 0.0);
    let (mut now_ms, mut compared) = (0, 0);
    for line in RECORDED.lines().filter(|line| !line.starts_with('#')) {
        let numbers = line.split(|letter: char| !letter.is_ascii_digit());
        let numbers: Vec<u32> = numbers.filter_map(|number| number.parse().ok()).collect();
        let [first, second, third] = numbers[..] else { panic!("{line}") };
        if line.starts_with("quota") {
            window = QuotaWindow::new(first as i32, second as i32);
            (rate, bound) = (Rate::default(), f64::from(third));
            continue;
        }
        now_ms += u64::from(first);
        rate.record(f64::from(second), now_ms, window);
        assert_eq!(rate.excess_ms(bound, now_ms, window), u64::from(third), "{line} at {now_ms}");
        compared += 1;
    }
    assert_eq!(compared, 650);
}
