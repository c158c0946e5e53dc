//! The console's chat assistant.

use crate::metric::metrics;

metrics! {
    /// Requests to the assistant's model endpoint; `result` is `ok` or `error`.
    MODEL_REQUESTS: Counter "ottla_console_assistant_requests_total" in "requests" ["result"];
    /// Time spent waiting for the model endpoint.
    MODEL_SECONDS: Counter "ottla_console_assistant_request_seconds_total" in "s" [];
    /// Tokens that the model endpoint reported; `type` is `prompt` or `completion`.
    TOKENS: Counter "ottla_console_assistant_tokens_total" in "tokens" ["type"];
    /// Tool calls of the assistant; `result` is `ok`, `error` or `declined`.
    TOOL_CALLS: Counter "ottla_console_assistant_tool_calls_total" in "calls" ["result"];
}
