//! ListTransactions (kafka-semantics 155).

use coordination::Status;
use regex_automata::nfa::thompson;
use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input};
use requests::{Operation, Resource};
use txn::ListTransactions;
use wire::messages::{
    ListTransactionsRequest, ListTransactionsResponse, list_transactions_response::TransactionState,
};
use wire::{ErrorCode, Str};

use crate::request::Request;

/// The size limit of a compiled pattern.
const BYTES_MAX: usize = 1 << 20;

/// Lists the transactional ids that this broker coordinates.
pub(crate) async fn handle(
    request: Request,
    message: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let failed = |error: ErrorCode| ListTransactionsResponse {
        error_code: error.code(),
        ..ListTransactionsResponse::default()
    };
    let transactions = &request.broker.transactions;
    let shards = transactions.shards();
    if shards.iter().any(|(_, status)| matches!(status, Status::Loading { .. })) {
        return failed(ErrorCode::CoordinatorLoadInProgress);
    }
    let Ok(pattern) = Pattern::new(message.transactional_id_pattern.as_ref()) else {
        return failed(ErrorCode::InvalidRegularExpression);
    };
    let is_unknown = |name: &&Str| !txn::is_status_name(name);
    let unknown_state_filters = message.state_filters.iter().filter(is_unknown).cloned().collect();
    let list = ListTransactions {
        states: message.state_filters,
        producer_ids: message.producer_id_filters,
        duration_ms: message.duration_filter,
    };
    let asked: Vec<_> = shards
        .into_iter()
        .map(|(partition, _)| transactions.call_shard(partition, list.clone()))
        .collect();
    let mut response =
        ListTransactionsResponse { unknown_state_filters, ..ListTransactionsResponse::default() };
    for answer in asked {
        // Another broker has this shard now, and lists its transactions.
        let Ok(listed) = answer.await else { continue };
        let fits = |id: &Str| {
            let matches = |id| pattern.as_ref().is_none_or(|pattern| pattern.matches(id));
            request.local_name(id).is_some_and(matches)
                && request.may_unlogged(Operation::Describe, Resource::TransactionalId(id))
        };
        let listed = listed.into_iter().filter(|listed| fits(&listed.transactional_id));
        response.transaction_states.extend(listed.map(|listed| TransactionState {
            transactional_id: listed.transactional_id,
            producer_id: listed.producer_id,
            transaction_state: Str::from_static(listed.status.name()),
            ..TransactionState::default()
        }));
    }
    response
}

/// A regular expression of RE2 that must match a whole transactional id.
struct Pattern(PikeVM);

impl Pattern {
    /// `None` if the request has no pattern or an empty one.
    fn new(pattern: Option<&Str>) -> Result<Option<Self>, Box<thompson::BuildError>> {
        let Some(pattern) = pattern.filter(|pattern| !pattern.is_empty()) else { return Ok(None) };
        let build = |text: &str| {
            // In RE2 classes such as `\d` are ASCII only.
            let syntax = syntax::Config::new().unicode(false).utf8(false);
            let size = thompson::Config::new().nfa_size_limit(Some(BYTES_MAX));
            PikeVM::builder().syntax(syntax).thompson(size).build(text).map_err(Box::new)
        };
        // The pattern must be valid by itself: one like `a)(b` would be valid inside the group
        // below.
        build(pattern)?;
        build(&format!("^(?:{pattern})$")).map(|whole| Some(Self(whole)))
    }

    fn matches(&self, transactional_id: &str) -> bool {
        let input = Input::new(transactional_id).anchored(Anchored::Yes).earliest(true);
        self.0.is_match(&mut Cache::new(&self.0), input)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// KIP-1152: the pattern matches whole ids.
    #[test]
    fn patterns_match_as_a_whole() {
        let matches = |text: &str, id: &str| {
            let pattern = Pattern::new(Some(&Str::copy_from(text))).expect("a pattern");
            pattern.is_none_or(|pattern| pattern.matches(id))
        };
        assert!(matches("", "anything"));
        assert!(matches("a.*", "abc"));
        assert!(!matches("b", "abc"));
        assert!(matches("a|abc", "abc"));
        for bad in ["(", "a)(b", "[z-a]"] {
            assert!(Pattern::new(Some(&Str::copy_from(bad))).is_err(), "{bad}");
        }
    }
}
