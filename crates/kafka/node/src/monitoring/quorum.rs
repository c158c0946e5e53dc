//! The metadata quorum.

use metrics::Text;
use metrics::table::quorum as table;

use super::control::{Control, Times};

pub(crate) fn write(control: &Control, text: &mut Text) {
    let status = *control.status.borrow();
    let state = match (status.is_leader, status.leader) {
        (true, _) => "leader",
        (false, Some(_)) => "follower",
        (false, None) => "unattached",
    };
    text.one(&table::CURRENT_STATE, [state], 1);
    text.one(&table::CURRENT_LEADER, [], status.leader.unwrap_or(-1));
    text.one(&table::CURRENT_EPOCH, [], status.epoch);
    text.one(&table::HIGH_WATERMARK, [], status.high_watermark);
    text.one(&table::LOG_END_OFFSET, [], status.log_end_offset);
    text.one(&table::VOTER_UNVERIFIED, [], i32::from(status.voter_status.is_unverified));
    let mut family = text.family(&table::PING_GAP);
    for (node, gap) in control.liveness.longest_gaps() {
        family.sample([&node.to_string()], gap.as_secs_f64());
    }
    text.one(&table::CURRENT_VOTE, [], control.quorum.vote());
    text.one(&table::VOTERS, [], status.voters);
    let [appended, fetched] = control.record_rates();
    text.one(&table::APPEND_RATE, [], appended);
    text.one(&table::FETCH_RATE, [], fetched);
    for (times, average, max) in [
        (Times::Commit, &table::COMMIT_LATENCY_AVG, &table::COMMIT_LATENCY_MAX),
        (Times::Election, &table::ELECTION_LATENCY_AVG, &table::ELECTION_LATENCY_MAX),
    ] {
        let (recent, _) = control.times(times);
        let ms = |micros: f64| if recent.count() == 0 { f64::NAN } else { micros / 1_000.0 };
        text.one(average, [], ms(recent.mean()));
        text.one(max, [], ms(recent.quantile(1.0) as f64));
    }
    let traffic = &control.quorum.traffic;
    text.one(&table::REQUESTS, [], traffic.requests.get());
    text.one(&table::RESPONSES, [], traffic.responses.get());
    text.one(&table::BYTES_OUT, [], traffic.bytes_out.get());
    text.one(&table::BYTES_IN, [], traffic.bytes_in.get());
}
