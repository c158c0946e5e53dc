//! What the leader of a group of workers decides: who runs what. It changes as little as it can, as
//! Kafka Connect's incremental cooperative rebalancing does: what moves is taken away first, and
//! given to another worker in the next round.

use std::collections::{BTreeMap, BTreeSet};

use sorting::CollectMap as _;

use super::protocol::{Unit, Units};

/// What the leader remembers between rounds.
#[derive(Debug, Default)]
pub(crate) struct Assignor {
    /// Everything that ran or was to run after the last round.
    previous: Units,
    previous_members: BTreeSet<String>,
    /// When lost units are given to others, in milliseconds.
    give_away_at: Option<i64>,
    /// Rounds without a break that took something away to spread the load.
    moves: u32,
}

/// What one worker gets and gives back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) assigned: Units,
    pub(crate) revoked: Units,
}

/// The result of a round.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Round {
    pub(crate) changes: BTreeMap<String, Change>,
    /// Milliseconds after which all join again; 0 for never.
    pub(crate) delay: i32,
}

/// Rounds that may take something away one after another; then the load may stay as it is.
const MOVES_MAX: u32 = 5;

impl Assignor {
    /// Decides for members with what they run. `configured` is what has to run, `now` in
    /// milliseconds, and `delay_max` how long a worker that is gone may take to return.
    pub(crate) fn assign(
        &mut self,
        configured: &Units,
        members: &BTreeMap<String, Units>,
        (now, delay_max): (i64, i32),
    ) -> Round {
        let mut changes: BTreeMap<String, Change> =
            members.keys().map(|member| (member.clone(), Change::default())).collect_map();
        let mut next = members.clone();
        let mut running = Units::new();
        let mut twice = Units::new();
        for units in members.values() {
            twice.extend(running.intersection(units).cloned());
            running.append(&mut units.clone());
        }
        // What is deleted, or runs twice, ends everywhere; the latter is given anew.
        for (member, units) in &mut next {
            let ending = units.difference(configured).chain(units.intersection(&twice));
            let ending: Units = ending.cloned().collect();
            units.retain(|unit| !ending.contains(unit));
            change(&mut changes, member).revoked = ending;
        }
        let missing: Units = configured.difference(&running).cloned().collect();
        let lost: Units = missing.intersection(&self.previous).cloned().collect();
        let delay = self.wait_for_lost(&lost, members, (now, delay_max));
        if delay == 0 {
            self.spread(configured, &mut next, &mut changes);
        }
        let ready = missing.into_iter().filter(|unit| delay == 0 || !lost.contains(unit));
        give_to_least_loaded(ready.collect(), &mut next, &mut changes);
        self.previous = next.into_values().flatten().chain(lost).collect();
        self.previous_members = members.keys().cloned().collect();
        Round { changes, delay }
    }

    /// Returns how long lost units still wait for their worker.
    fn wait_for_lost(
        &mut self,
        lost: &Units,
        members: &BTreeMap<String, Units>,
        (now, delay_max): (i64, i32),
    ) -> i32 {
        let is_somebody_gone =
            self.previous_members.iter().any(|member| !members.contains_key(member));
        // A worker comes back under a new member ID.
        let has_returned = members.keys().any(|member| !self.previous_members.contains(member));
        let waits = (self.give_away_at.is_some() || is_somebody_gone) && !has_returned;
        if lost.is_empty() || !waits || delay_max <= 0 {
            self.give_away_at = None;
            return 0;
        }
        let at = *self.give_away_at.get_or_insert_with(|| now + i64::from(delay_max));
        let delay = i32::try_from(at - now).unwrap_or(delay_max).clamp(0, delay_max);
        if delay == 0 {
            self.give_away_at = None;
        }
        delay
    }

    /// Takes units from workers that have more than their share.
    fn spread(
        &mut self,
        configured: &Units,
        next: &mut BTreeMap<String, Units>,
        changes: &mut BTreeMap<String, Change>,
    ) {
        let workers = next.len().max(1);
        let mut has_moved = false;
        for is_connector in [true, false] {
            let of_kind = |unit: &&Unit| (unit.task == Unit::CONNECTOR) == is_connector;
            let total = configured.iter().filter(of_kind).count();
            let (share, mut extras) = (total / workers, total % workers);
            for (member, units) in next.iter_mut() {
                if units.iter().filter(of_kind).count() <= share {
                    continue;
                }
                let most = share + usize::from(extras > 0);
                extras = extras.saturating_sub(1);
                let surplus: Vec<Unit> = units.iter().filter(of_kind).skip(most).cloned().collect();
                for unit in surplus {
                    if self.moves >= MOVES_MAX {
                        break;
                    }
                    has_moved = true;
                    units.remove(&unit);
                    change(changes, member).revoked.insert(unit);
                }
            }
        }
        self.moves = if has_moved { self.moves + 1 } else { 0 };
    }
}

/// Connectors and tasks are balanced apart from each other.
fn give_to_least_loaded(
    ready: Vec<Unit>,
    next: &mut BTreeMap<String, Units>,
    changes: &mut BTreeMap<String, Change>,
) {
    for is_connector in [true, false] {
        let of_kind = |unit: &&Unit| (unit.task == Unit::CONNECTOR) == is_connector;
        let mut loads = Vec::new();
        for (member, units) in next.iter_mut() {
            loads.push((units.iter().filter(of_kind).count(), member, units));
        }
        for unit in ready.iter().filter(of_kind) {
            let Some((load, member, units)) = loads.iter_mut().min_by_key(|it| it.0) else {
                return;
            };
            *load += 1;
            change(changes, member).assigned.insert(unit.clone());
            units.insert(unit.clone());
        }
    }
}

fn change<'a>(changes: &'a mut BTreeMap<String, Change>, member: &str) -> &'a mut Change {
    changes.entry(member.to_owned()).or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit(text: &str) -> Unit {
        let (connector, task) = text
            .split_once('-')
            .map_or((text, -1), |(connector, task)| (connector, task.parse().expect("a number")));
        Unit { connector: connector.into(), task }
    }

    fn units(text: &str) -> Units {
        text.split_whitespace().map(unit).collect()
    }

    /// Carries out a round, and returns who runs what after it: `a: x x-0`.
    fn round(
        assignor: &mut Assignor,
        configured: &str,
        members: &mut BTreeMap<String, Units>,
        now: i64,
    ) -> (String, i32) {
        let Round { changes, delay } = assignor.assign(&units(configured), members, (now, 1_000));
        for (member, change) in changes {
            let own = members.get_mut(&member).expect("only members get something");
            own.retain(|unit| !change.revoked.contains(unit));
            own.extend(change.assigned);
        }
        let shown = members.iter().map(|(member, units)| {
            let units = units.iter().map(|unit| match unit.task {
                Unit::CONNECTOR => format!(" {}", unit.connector),
                task => format!(" {}-{task}", unit.connector),
            });
            format!("{member}:{}", units.collect::<String>())
        });
        (shown.collect::<Vec<_>>().join(", "), delay)
    }

    fn members(names: &[&str]) -> BTreeMap<String, Units> {
        names.iter().map(|name| ((*name).to_owned(), Units::new())).collect()
    }

    #[test]
    fn a_new_worker_gets_its_share_in_two_rounds() {
        let (mut assignor, mut all) = (Assignor::default(), members(&["a"]));
        let jobs = "x x-0 x-1 x-2 x-3";
        assert_eq!(round(&mut assignor, jobs, &mut all, 0).0, "a: x x-0 x-1 x-2 x-3");
        all.insert("b".to_owned(), Units::new());
        assert_eq!(round(&mut assignor, jobs, &mut all, 0).0, "a: x x-0 x-1, b:");
        assert_eq!(round(&mut assignor, jobs, &mut all, 0).0, "a: x x-0 x-1, b: x-2 x-3");
        assert_eq!(round(&mut assignor, jobs, &mut all, 0).0, "a: x x-0 x-1, b: x-2 x-3");
        assert_eq!(round(&mut assignor, "x x-0", &mut all, 0).0, "a: x x-0, b:");
    }

    #[test]
    fn the_work_of_a_lost_worker_waits_for_its_return() {
        let (mut assignor, mut all) = (Assignor::default(), members(&["a", "b"]));
        let jobs = "x x-0 x-1";
        assert_eq!(round(&mut assignor, jobs, &mut all, 0), ("a: x x-0, b: x-1".to_owned(), 0));
        all.remove("b");
        assert_eq!(round(&mut assignor, jobs, &mut all, 100), ("a: x x-0".to_owned(), 1_000));
        // What is new does not wait.
        let (shown, delay) = round(&mut assignor, "x x-0 x-1 y", &mut all, 600);
        assert_eq!((shown.as_str(), delay), ("a: x x-0 y", 500));
        let (shown, delay) = round(&mut assignor, "x x-0 x-1 y", &mut all, 1_100);
        assert_eq!((shown.as_str(), delay), ("a: x x-0 x-1 y", 0));
    }

    #[test]
    fn a_worker_that_returns_ends_the_wait() {
        let (mut assignor, mut all) = (Assignor::default(), members(&["a", "b"]));
        let jobs = "x x-0 x-1";
        round(&mut assignor, jobs, &mut all, 0);
        all.remove("b");
        assert_eq!(round(&mut assignor, jobs, &mut all, 100).1, 1_000);
        all.insert("c".to_owned(), Units::new());
        assert_eq!(round(&mut assignor, jobs, &mut all, 200), ("a: x x-0, c: x-1".to_owned(), 0));
    }

    #[test]
    fn nothing_runs_twice() {
        let (mut assignor, mut all) = (Assignor::default(), members(&["a", "b"]));
        all.values_mut().for_each(|units| _ = units.insert(unit("x")));
        assert_eq!(round(&mut assignor, "x", &mut all, 0).0, "a:, b:");
        assert_eq!(round(&mut assignor, "x", &mut all, 0).0, "a: x, b:");
    }
}
