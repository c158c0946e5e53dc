//! Whatever a database sends, its readers do not panic: bytes of good inputs are changed, cut and
//! doubled, the same way each time.

use connector_cdc::foreign::read;

const MESSAGES: [&[u8]; 5] = [
    b"B\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\x03",
    b"R\0\0\0\x07public\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
    b"I\0\0\0\x07N\0\x02t\0\0\0\x011n",
    b"U\0\0\0\x07K\0\x01t\0\0\0\x011N\0\x01u",
    b"T\0\0\0\x02\0\0\0\0\x01\0\0\0\x02",
];
const VALUES: [&str; 14] = [
    "-123.4500",
    "1e40",
    "2020-01-02 03:04:05.678901+02",
    "0044-03-15 BC",
    "23:59:59.99-05:30",
    "P1Y2M3DT4H5M6.789S",
    r#"{a,"b \"c\"",NULL,{1,2}}"#,
    r#""a"=>"1", "b c"=>NULL"#,
    "\\xdeadbeef",
    "0101000020E6100000000000000000F03F0000000000000040",
    "(1.5,-2)",
    "10110",
    "-$1,234.56",
    "{1:1.5,3:2}/5",
];
const STATEMENTS: [&str; 4] = [
    "CREATE TABLE t (id int(11) NOT NULL, e enum('a','b''c') DEFAULT 'a', PRIMARY KEY (id))",
    "CREATE TABLE t (a int); ALTER TABLE t ADD (b int, c decimal(5,2)), CHANGE a `d``e` bigint FIRST",
    "CREATE TABLE t (a int, UNIQUE KEY k (a(10) DESC)); ALTER TABLE t DROP a, RENAME TO u",
    "RENAME TABLE `a`.t TO c /*!40100 x */ -- y\n; SET STATEMENT a=b FOR DROP TABLE IF EXISTS t, u",
];

/// A small generator, so that every run changes the same bytes.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound.max(1)
    }
}

fn change(bytes: &mut Vec<u8>, random: &mut Random) {
    const LIKELY: &[u8] = b"0123456789-+:.,{}()\"'\\`;= \0\xff\x80TPSYMDNULL";
    for _ in 0..=random.below(4) {
        let at = random.below(bytes.len());
        match random.below(5) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, LIKELY[random.below(LIKELY.len())]),
            2 => drop(bytes.drain(at..(at + random.below(4)).min(bytes.len()))),
            3 => {
                let part = bytes[at..].to_vec();
                bytes.extend(part);
            }
            _ if !bytes.is_empty() => bytes[at] = LIKELY[random.below(LIKELY.len())],
            _ => {}
        }
    }
}

#[test]
fn changed_inputs_are_read_or_refused() {
    let mut random = Random(7);
    let messages = MESSAGES.iter().map(|bytes| (0, *bytes));
    let values = VALUES.iter().map(|text| (1, text.as_bytes()));
    let statements = STATEMENTS.iter().map(|text| (2, text.as_bytes()));
    for (kind, good) in messages.chain(values).chain(statements) {
        for _ in 0..1500 {
            let mut bytes = good.to_vec();
            change(&mut bytes, &mut random);
            read(kind, &bytes);
        }
    }
}
