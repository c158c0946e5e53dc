//! Client telemetry: subscriptions, their patterns, and OTLP.

mod machine;
mod otlp;
mod pattern;
