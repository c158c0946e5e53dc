//! What is known of the last insert of a partition, and what to do with records after a restart.

/// The last insert of a partition, as ClickHouse's own connector stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) first: i64,
    pub(crate) last: i64,
    /// `false` if it is unknown whether the rows are there.
    pub(crate) done: bool,
}

/// What to do next with the records that wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextStep {
    /// These records are in the table: forget those up to this offset.
    Forget(i64),
    /// Insert the records of an unfinished insert again, exactly those, so that ClickHouse finds
    /// the block if it has it.
    Repeat(State),
    /// Not all records of the unfinished insert are here yet.
    Wait,
    /// Insert all.
    Insert,
}

/// Decides about records that wait, given their first and last offset.
pub(crate) fn next(state: Option<State>, first: i64, last: i64) -> NextStep {
    let Some(state) = state else { return NextStep::Insert };
    match state {
        State { last: before, .. } if first > before => NextStep::Insert,
        State { done: true, last, .. } => NextStep::Forget(last),
        State { last: before, .. } if last < before => NextStep::Wait,
        unfinished => NextStep::Repeat(unfinished),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_inserted_once() {
        let state = |done| Some(State { first: 10, last: 19, done });
        assert_eq!(next(None, 0, 5), NextStep::Insert);
        assert_eq!(next(state(true), 20, 30), NextStep::Insert);
        assert_eq!(next(state(true), 10, 19), NextStep::Forget(19));
        assert_eq!(next(state(true), 15, 30), NextStep::Forget(19));
        assert_eq!(next(state(false), 20, 30), NextStep::Insert);
        assert_eq!(
            next(state(false), 10, 30),
            NextStep::Repeat(State { first: 10, last: 19, done: false })
        );
        assert_eq!(next(state(false), 10, 15), NextStep::Wait);
        assert_eq!(next(state(true), 0, 5), NextStep::Forget(19));
    }
}
