//! The settings that make a share group a push subscription.

use crate::setting::{Setting, boolean, int, password, string};
use crate::valid::Valid;

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    string("ottla.owner", "").own().works().doc(
        "The service account whose permissions a push subscription has. Set it together with \
         `push.url` and `push.topic`.",
    ),
    password("push.authorization").valid(Valid::PushAuthorization).own().works().doc(
        "The value of `push.url`, a space, and the `Authorization` header of push requests. The \
         subscription is blocked while the two URLs differ.",
    ),
    string("push.format", "pubsub").one_of(&["pubsub", "raw"]).own().works().doc(
        "Body of a push request: `pubsub` for the JSON envelope of Google Cloud Pub/Sub, `raw` for \
         the record's value.",
    ),
    int("push.max.in.flight", 32)
        .between(1, 256)
        .own()
        .works()
        .doc("Maximum number of concurrent requests of the push subscription."),
    boolean("push.paused", false).own().works().doc("Whether the push subscription is paused."),
    string("push.principal", "").own().works().doc(
        "Principal whose ACLs apply to the push subscription. The cluster sets it to whoever sets \
         `push.url`; naming another one requires Alter on the cluster.",
    ),
    string("push.principal.host", "")
        .own()
        .works()
        .doc("Client address for the ACLs of `push.principal`, and set with it."),
    string("push.principal.id", "")
        .own()
        .works()
        .doc("Distinguishes `push.principal` from other users of that name, and is set with it."),
    password("push.secret").valid(Valid::PushSecrets).own().works().doc(
        "Secret that signs push requests (Standard Webhooks): `whsec_` and 24 to 64 bytes in \
         Base64. During a rotation, up to four separated by spaces.",
    ),
    int("push.timeout.ms", 10_000)
        .between(100, 600_000)
        .own()
        .works()
        .doc("Time within which the target must respond to a push request."),
    string("push.topic", "")
        .own()
        .works()
        .doc("Topic whose records are pushed. It must be set together with `push.url`."),
    string("push.url", "").valid(Valid::PushUrl).own().works().doc(
        "URL to which the brokers POST the group's records. It must be in `push.allowed.urls`.",
    ),
];
