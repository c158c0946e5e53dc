//! A running controller, and its responses compared with Apache Kafka's.

#![allow(clippy::unwrap_used, reason = "a test")]

mod admin;
mod apache_kafka;
mod controller;
mod elect_leaders;
mod support;
