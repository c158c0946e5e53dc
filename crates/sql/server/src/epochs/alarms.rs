//! When the views that know time need an epoch without input.
//!
//! A view commits that time with each epoch. It is asked only once its epochs pause, and until it has
//! ended the last, so a view with nothing due costs nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use env::Env;

use super::{Epoch, progress};
use crate::error::ApiError;
use crate::server::Server;

/// The pause before a view is asked is a tenth of the time since its epoch, within these bounds.
const PAUSE_MIN_MS: i64 = 100;
const PAUSE_MAX_MS: i64 = 5_000;
/// The epochs of all views wait for the answer.
const ASK_TIMEOUT: Duration = Duration::from_millis(250);
/// The period of a view that cannot be asked, or cannot have the epoch that is due.
const RETRY_MS: i64 = 1_000;

#[derive(Clone, Copy)]
enum Alarm {
    Ask(i64),
    Ring(i64),
    Never,
}

#[derive(Default)]
pub(super) struct Alarms {
    /// By query ID, with the time of the view's last epoch.
    views: BTreeMap<String, (i64, Alarm)>,
    /// The queries that could not be asked the last time, which is logged once.
    failing: BTreeSet<String>,
}

impl Alarms {
    /// Follows the last epoch, and returns how long nothing is to be done.
    pub(super) async fn update(
        &mut self,
        server: &Server,
        env: &Env,
        last: &Epoch,
        now_ms: i64,
    ) -> Option<Duration> {
        self.follow(last);
        self.ask(server, env, now_ms).await;
        self.pause(now_ms)
    }

    /// Forgets what it knew of the views that have had another epoch.
    fn follow(&mut self, last: &Epoch) {
        self.views.retain(|id, known| last.views.get(id).is_some_and(|turn| turn.time == known.0));
        self.failing.retain(|id| last.views.contains_key(id));
        for (id, turn) in last.views.iter().filter(|it| it.1.view.knows_time) {
            let first = (turn.time, Alarm::Ask(turn.time + PAUSE_MIN_MS));
            self.views.entry(id.clone()).or_insert(first);
        }
    }

    async fn ask(&mut self, server: &Server, env: &Env, now_ms: i64) {
        for (id, (epoch, alarm)) in &mut self.views {
            if !matches!(*alarm, Alarm::Ask(at) if at <= now_ms) {
                continue;
            }
            let answer = tokio::select! {
                biased;
                answer = Box::pin(progress(server, id)) => answer,
                () = env.sleep(ASK_TIMEOUT) => Err(ApiError::server("timed out")),
            };
            if let Err(error) = &answer {
                if self.failing.insert(id.clone()) {
                    tracing::warn!("cannot read the progress of query {id}; retrying: {error}");
                }
            } else {
                self.failing.remove(id);
            }
            let pause = ((now_ms - *epoch) / 10).clamp(PAUSE_MIN_MS, PAUSE_MAX_MS);
            *alarm = match answer.ok() {
                Some(it) if it.ended() < *epoch => Alarm::Ask(now_ms + pause),
                Some(it) if it.due == 0 => Alarm::Never,
                // The epoch has not proven a partition idle.
                Some(it) if it.due <= *epoch => Alarm::Ring((*epoch + RETRY_MS).max(now_ms + 1)),
                Some(it) => Alarm::Ring(it.due.max(now_ms + 1)),
                // An epoch too many does no harm.
                None => Alarm::Ring(now_ms + RETRY_MS),
            };
        }
    }

    pub(super) fn is_due(&self, query_id: &str, now_ms: i64) -> bool {
        matches!(self.views.get(query_id), Some((_, Alarm::Ring(at))) if *at <= now_ms)
    }

    fn pause(&self, now_ms: i64) -> Option<Duration> {
        let pauses = self.views.values().filter_map(|it| match it.1 {
            Alarm::Ask(at) | Alarm::Ring(at) if at > now_ms => Some(at - now_ms),
            Alarm::Ask(_) | Alarm::Ring(_) => Some(RETRY_MS),
            Alarm::Never => None,
        });
        pauses.min().map(|ms| Duration::from_millis(ms.unsigned_abs()))
    }
}
