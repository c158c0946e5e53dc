//! The transcripts of a refill.

use replica::refill::{
    Cause, GiveUp, Local, MissingRange, Offer, Peer, Progress, Reader, Refill, Reply, Step, Task,
};

use crate::Words;

struct World {
    refill: Refill,
    local: Local,
    leader: i32,
    peers: Vec<Peer>,
}

impl World {
    fn new() -> Self {
        let local = Local { leader_epoch: 0, log_start_offset: 0, high_watermark: 100, now_ms: 0 };
        Self { refill: Refill::new(0), local, leader: -1, peers: Vec::new() }
    }

    fn run(&mut self, command: &str) -> String {
        let mut words = command.split_whitespace();
        let name = words.next().unwrap();
        let words = Words(words.collect());
        let step = match name {
            "assign" => return self.assign(&words),
            "local" => return self.set_local(&words),
            "begin" => self.refill.begin(self.task(&words), self.local),
            "reply" => self.refill.on_reply(reply(&words), self.local),
            "leader-start" => self.refill.on_leader_start(words.number("offset"), self.local),
            "written" => {
                let next_offset = words.number("to").unwrap();
                let progress = Progress { next_offset, is_full: words.has("full") };
                self.refill.on_written(progress, self.local)
            }
            other => panic!("no command {other}"),
        };
        show(step)
    }

    fn assign(&mut self, words: &Words<'_>) -> String {
        self.leader = words.number("leader").unwrap();
        let peer = |id| Peer {
            id,
            is_in_sync: words.list("isr").contains(&id),
            is_leaving: words.list("leaving").contains(&id),
        };
        self.peers = words.list("peers").into_iter().map(peer).collect();
        String::new()
    }

    fn set_local(&mut self, words: &Words<'_>) -> String {
        let local = &mut self.local;
        local.leader_epoch = words.number("epoch").unwrap_or(local.leader_epoch);
        local.log_start_offset = words.number("start").unwrap_or(local.log_start_offset);
        local.high_watermark = words.number("hw").unwrap_or(local.high_watermark);
        local.now_ms = words.number("ms").unwrap_or(local.now_ms);
        String::new()
    }

    fn task(&self, words: &Words<'_>) -> Task {
        let offsets = words.number("from").unwrap()..words.number("to").unwrap();
        let cause = words.number("repair").map_or(Cause::Loss, |source| Cause::Repair { source });
        Task {
            range: MissingRange { offsets, cause },
            replaces_records: words.has("damaged") || cause != Cause::Loss,
            is_flushed: !words.has("unflushed"),
            is_tiered: words.has("tiered"),
            may_give_up: words.has("given-up"),
            local_id: 1,
            leader: self.leader,
            peers: self.peers.clone(),
        }
    }
}

fn reply(words: &Words<'_>) -> Reply {
    let offer = match words.0[0] {
        "batches" => Offer::Batches { first_offset: words.number("from").unwrap() },
        "nothing" => Offer::Nothing,
        "out-of-range" => Offer::OutOfRange,
        "empty" => Offer::Empty { high_watermark: words.number("hw").unwrap() },
        "failed" => Offer::Failed,
        "unreachable" => Offer::Unreachable,
        other => panic!("no offer {other}"),
    };
    Reply { offer, starts_later: words.has("starts-later") }
}

fn show(step: Step) -> String {
    match step {
        Step::Fetch { broker, offset, reader: Reader::Replica } => {
            format!("fetch {offset} from {broker}")
        }
        Step::Fetch { broker, offset, reader: Reader::Consumer } => {
            format!("fetch {offset} from {broker} as a consumer")
        }
        Step::ListLeaderStart { leader } => format!("list the log start of {leader}"),
        Step::Append { broker } => format!("append the batches of {broker}"),
        Step::GiveUp(GiveUp { end, is_removed: false }) => format!("give up to {end}"),
        Step::GiveUp(GiveUp { end, is_removed: true }) => format!("give up to {end}, removed"),
        Step::Finish => "finish".to_owned(),
        Step::RaiseLogStart(offset) => format!("raise the log start to {offset}"),
        Step::StartAgain => "start again".to_owned(),
        Step::Wait(wait) => format!("wait: {wait:?}"),
        Step::AbandonRepair { source } => format!("abandon the repair from {source}"),
    }
}

#[test]
fn transcripts() {
    crate::check("transcripts/refill", World::new, World::run);
}
