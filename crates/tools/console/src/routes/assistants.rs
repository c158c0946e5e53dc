//! The routes of AI agents and the chat assistant.

use web::api::Route;

use super::{change, get};
use crate::api::assistants;
use crate::call::Action;
use crate::chat;

pub(super) const ROUTES: &[Route<Action>] = &[
    get(
        "/api/assistants",
        |call| Box::pin(assistants::show(call)),
        "Get the permissions of AI agents (MCP)",
    ),
    change(
        ("PUT", "/api/assistants"),
        |call| Box::pin(assistants::decide(call)),
        "Allow or forbid AI agents (MCP) to make changes with their user's permissions",
        Some("AgentPermissions"),
        "",
    ),
    change(
        ("POST", "/api/assistants/chat"),
        |call| Box::pin(chat::answer(call)),
        "Ask the chat assistant; its new messages are streamed as JSON lines",
        Some("ChatRequest"),
        "Response",
    ),
];
