//! Measures how far the process is from having taken all memory.

pub(crate) struct Gauge {
    memory: u64,
}

impl Gauge {
    pub(crate) fn open(memory: u64) -> Self {
        Self { memory }
    }

    pub(crate) fn left(&self) -> i64 {
        self.memory as i64 - super::usage::measure().resident_bytes as i64
    }
}
