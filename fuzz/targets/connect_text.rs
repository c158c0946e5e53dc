//! Reads a header as Connect's default converter does, and a date by a pattern of a connector's settings.

#![cfg_attr(not(test), no_main)]

use bytes::Bytes;
use convert::{ConverterPlugin, DateFormat, Side};
use libfuzzer_sys::fuzz_target;

fn read_header(header: &[u8]) {
    let plugin = ConverterPlugin::find("SimpleHeaderConverter").unwrap();
    let no_settings = std::iter::empty::<(String, String)>().collect();
    let mut converter = (plugin.make)(&no_settings, Side::Header).unwrap();
    let data = converter.read("topic", Some(&Bytes::copy_from_slice(header))).unwrap();
    converter.write("topic", &data).unwrap();
}

fn read_date(pattern: &str, text: &str) {
    let Ok(format) = DateFormat::new(pattern) else { return };
    _ = format.read_strictly(text);
    for ms in format.read(text).into_iter().chain([i64::MIN, 0, i64::MAX]) {
        _ = format.show(ms);
    }
}

// A header; or a pattern, a NUL, and a date.
fuzz_target!(|data: &[u8]| {
    match str::from_utf8(data).ok().and_then(|text| text.split_once('\0')) {
        Some((pattern, text)) => read_date(pattern, text),
        None => read_header(data),
    }
});
