//! A queue with a log of records, two clocks, and a stored state.
//!
//! ```text
//! log 0-9 [key=a] [due=MS] [expires=MS] [priority=N] [invalid]      log-start N
//! set limit=3 locks=2 letters=true backoff=100 max=400 delay=50 ttl=90 headers=true order=true ranks=true
//! load [START BATCH...] (or from the stored state)      advance MS      skew MS (the wall clock alone)
//! acquire M [max=500] [until=OFFSET]      ack M 0-4:1 5-6:2,3      release M
//! write (begins and succeeds)      begin      done      fail      letters (are written)
//! set window=2      disk slow|fast      io [fail] (one job of a slow disk)      downgrade (drops the checkpoint)
//! ```
//!
//! Each command shows the unfinished records, as `OFFSETS:STATUS*COUNT`.

use std::collections::BTreeMap;

use share::combine;
use share::coordinator::ReadState;
use share::partition::Acknowledgement;
use share::queue::{Now, Page, PageJob, Queue, QueueWrite, Record, Settings};
use wire::Str;

use super::{Subject, batch, number, offsets, show_batches, value};

#[derive(Default)]
pub(crate) struct World {
    pub(super) log: BTreeMap<i64, Record>,
    pub(super) settings: Settings,
    pub(super) queue: Option<Queue>,
    pub(super) stored: Option<ReadState>,
    pub(super) running: Option<QueueWrite>,
    pub(super) now: Now,
    pub(super) pages: BTreeMap<u32, Page>,
    pub(super) page_writes: usize,
    is_disk_slow: bool,
}

impl World {
    pub(super) fn queue(&mut self) -> &mut Queue {
        self.queue.as_mut().expect("loaded")
    }

    pub(super) fn end_offset(&self) -> i64 {
        self.log.keys().next_back().map_or(0, |last| last + 1)
    }

    fn log(&mut self, words: &[&str]) {
        let time = |name| value(words, name).map(|ms| ms.parse().expect("ms"));
        let record = Record {
            timestamp: self.now.wall_ms,
            due_ms: time("due"),
            expires_ms: time("expires"),
            key_hash: value(words, "key").map(|key| key.bytes().map(u64::from).sum()),
            priority: number(words, "priority", 0),
            has_invalid_time: words.contains(&"invalid"),
            has_invalid_priority: false,
        };
        let (first, last) = offsets(words[0]);
        self.log.extend((first..=last).map(|offset| (offset, record)));
    }

    fn set(&mut self, words: &[&str]) {
        let it = &mut self.settings;
        it.share.delivery_count_limit = number(words, "limit", it.share.delivery_count_limit);
        it.share.max_record_locks = number(words, "locks", it.share.max_record_locks);
        it.window = value(words, "window").map(|it| it.parse().expect("a size")).or(it.window);
        it.has_dead_letters = number(words, "letters", it.has_dead_letters);
        it.backoff_ms = number(words, "backoff", it.backoff_ms);
        it.backoff_max_ms = number(words, "max", it.backoff_max_ms);
        it.delay_ms = number(words, "delay", it.delay_ms);
        it.ttl_ms = Some(number(words, "ttl", it.ttl_ms.unwrap_or(-1))).filter(|ms| *ms >= 0);
        it.has_header_times = number(words, "headers", it.has_header_times);
        it.has_key_order = number(words, "order", it.has_key_order);
        it.has_header_priority = number(words, "ranks", it.has_header_priority);
        if let Some(queue) = &mut self.queue {
            queue.reconfigure(self.settings);
        }
    }

    fn load(&mut self, words: &[&str]) -> Option<String> {
        if let Some((start, batches)) = words.split_first() {
            let batches = batches.iter().map(|word| batch(word)).collect();
            let start_offset = start.parse().expect("an offset");
            self.stored =
                Some(ReadState { state_epoch: 1, start_offset, batches, checkpoint: None });
        }
        let state = self.stored.as_ref().expect("a stored state");
        let loaded = Queue::new(state, state.start_offset, self.settings, self.now);
        let error = loaded.as_ref().err().map(ToString::to_string);
        (self.queue, self.running) = (loaded.ok(), None);
        error
    }

    /// As a driver that always wants more.
    pub(super) fn scan(&mut self) {
        while let Some(queue) = &mut self.queue {
            queue.tick(self.now);
            if queue.wants_scan(usize::MAX) {
                self.log
                    .range(queue.scan_offset()..)
                    .all(|(offset, record)| queue.scanned(*offset, *record));
            }
            if self.is_disk_slow || !self.io(true) {
                return;
            }
        }
    }

    /// Runs a page job, or rebuilds a part of the timer index. Returns whether there was work.
    fn io(&mut self, can_write: bool) -> bool {
        let queue = self.queue.as_mut().expect("loaded");
        match queue.take_page_job(true) {
            Some(PageJob::Write(pages)) if can_write => {
                self.page_writes += pages.len();
                self.pages.extend(pages.into_iter().map(|page| (page.slot, page)));
            }
            Some(PageJob::Write(pages)) => queue.restore_pages(&pages),
            Some(PageJob::Read(slots)) => {
                let pages: Vec<_> = slots.iter().map(|slot| self.pages[slot].clone()).collect();
                queue.restore_pages(&pages);
            }
            None => {
                let Some(offset) = queue.rebuild_offset() else { return false };
                let records: Vec<_> =
                    self.log.range(offset..offset + 8).map(|(at, it)| (*at, *it)).collect();
                queue.rebuilt(&records, offset + 8);
            }
        }
        true
    }

    fn acquire(&mut self, words: &[&str]) -> String {
        let mut offsets = self.queue().select(number(words, "max", 500));
        self.queue().extend_selection(&mut offsets, number(words, "until", -1));
        let ranges = self.queue().acquire(&Str::copy_from(words[0]), &offsets);
        let ranges = ranges
            .iter()
            .map(|it| format!(" {}*{}", span(it.first_offset, it.last_offset), it.delivery_count));
        format!(
            "{} gets{}",
            words[0],
            if offsets.is_empty() { " nothing".to_owned() } else { ranges.collect() }
        )
    }

    fn ack(&mut self, words: &[&str]) -> Option<String> {
        let acks = words[1..].iter().map(|word| {
            let (range, types) = word.split_once(':').expect("types");
            let (first_offset, last_offset) = offsets(range);
            let types = types.split(',').map(|id| id.parse().expect("a type")).collect();
            Acknowledgement { first_offset, last_offset, types }
        });
        let acks: Vec<_> = acks.collect();
        self.queue()
            .acknowledge(&Str::copy_from(words[0]), &acks)
            .err()
            .map(|error| error.to_string())
    }

    pub(super) fn begin(&mut self) -> String {
        let Some(write) = self.queue().take_write() else { return "nothing to write".to_owned() };
        let QueueWrite { start_offset, delivery_complete_count, batches, checkpoint, .. } = &write;
        let text = format!(
            "write start {start_offset} complete {delivery_complete_count} {}",
            if checkpoint.is_some() { "checkpoint".to_owned() } else { show_batches(batches) }
        );
        self.running = Some(write);
        text.trim_end().to_owned()
    }

    pub(super) fn end(&mut self, is_written: bool) {
        if let (Some(write), Some(stored), true) =
            (self.running.take(), &mut self.stored, is_written)
        {
            stored.start_offset = write.start_offset;
            stored.batches =
                combine(stored.batches.iter().copied().chain(write.batches), write.start_offset);
            if write.checkpoint.is_some() {
                (stored.checkpoint, stored.batches) = (write.checkpoint, Vec::new());
            }
        }
        self.queue().written(is_written);
    }

    fn letters(&mut self) -> String {
        let letters: Vec<_> = self.queue().dead_letters(0).collect();
        letters.iter().for_each(|letter| self.queue().dead_letter_written(letter.offset));
        let letters =
            letters.iter().map(|it| format!(" {}:{:?}*{}", it.offset, it.cause, it.delivery_count));
        format!("dead letters:{}", letters.collect::<String>())
    }

    fn window(&self) -> Option<String> {
        let queue = self.queue.as_ref()?;
        let mut runs: Vec<(i64, i64, String)> = Vec::new();
        for (offset, status, count) in queue.records() {
            let text = format!("{status:?}*{count}");
            match runs.last_mut() {
                Some((_, last, same)) if *last + 1 == offset && *same == text => *last = offset,
                _ => runs.push((offset, offset, text)),
            }
        }
        let runs =
            runs.iter().map(|(first, last, text)| format!(" {}:{text}", span(*first, *last)));
        Some(format!(
            "  depth {} |{}",
            queue.stats(self.end_offset()).depth,
            runs.collect::<String>()
        ))
    }
}

fn span(first: i64, last: i64) -> String {
    if first == last { first.to_string() } else { format!("{first}-{last}") }
}

impl Subject for World {
    fn command(&mut self, line: &str) -> Vec<String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (verb, words) = words.split_first().expect("a command");
        let argument = || words[0].parse::<i64>().expect("a number");
        let mut told = None;
        match *verb {
            "log" => self.log(words),
            "set" => self.set(words),
            "load" => told = self.load(words),
            "acquire" => told = Some(self.acquire(words)),
            "ack" => told = self.ack(words),
            "release" => self.queue().release(&Str::copy_from(words[0])),
            "advance" => {
                self.now.monotonic_ms += argument();
                self.now.wall_ms += argument();
            }
            "disk" => self.is_disk_slow = words == ["slow"],
            "io" => _ = self.io(words.is_empty()),
            "downgrade" => self.stored.iter_mut().for_each(|it| it.checkpoint = None),
            "skew" => self.now.wall_ms += argument(),
            "log-start" => _ = self.queue().log_start_moved(argument()),
            "begin" => told = Some(self.begin()),
            "write" => {
                told = Some(self.begin());
                self.end(true);
            }
            "done" | "fail" => self.end(*verb == "done"),
            "letters" => told = Some(self.letters()),
            verb => panic!("what is {verb}?"),
        }
        self.scan();
        told.into_iter().chain(self.window()).collect()
    }
}
