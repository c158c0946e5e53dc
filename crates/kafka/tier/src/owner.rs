//! Decides whether a broker may change a store, or rely on it.
//!
//! A cluster appends a random [`Claim`] to its metadata topic, and then writes a [`Marker`] with that
//! claim into the store. The store is the cluster's while the marker's claim is in its metadata, and
//! the metadata names the store's location. So a wrong URL has no such marker, and a copy of the data
//! directories lacks every claim that was made after it was taken.
//!
//! Owners renew the claim after they have changed the store. A broker that starts may be a copy that
//! has the latest claim. It therefore writes a random *challenge* and waits: a running owner answers
//! with a new claim, which only its own cluster has. If nobody answers, the broker takes over,
//! unless its directories are known to be copies: their original may only be stopped.
//!
//! A block-level copy is not known as one, and takes over. So a broker that finds a foreign claim,
//! and is not a known copy itself, writes a *dispute*: the owner then deletes nothing.

use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use wire::Uuid;

use crate::Error;

const MARKER_VERSION: u64 = 1;
/// The longest time between an owner's checks of the store.
pub const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// How many checks an owner has to answer a challenge.
const CHECKS_TO_ANSWER: u32 = 3;
/// A dispute outlasts its broker by this time, so that a restart does not end it.
const DISPUTE_MS: u64 = 3_600_000;

/// A record of the metadata topic that only one history of the cluster has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claim {
    pub token: Uuid,
    pub broker_id: i32,
    pub event_timestamp_ms: i64,
    /// Names the cluster's store, unless an earlier claim has.
    pub location: Option<String>,
    /// The location replaces an earlier one, because an operator has adopted the store.
    pub is_adoption: bool,
}

/// The object by which a store names its owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Marker {
    pub token: Uuid,
    /// Where the claim is in the metadata topic.
    pub offset: i64,
    /// The challenge that was in the store before the claim was made.
    pub answers: Option<Uuid>,
    /// How often its writer checks for challenges.
    pub check_interval: Duration,
}

impl Marker {
    pub fn encode(&self) -> Bytes {
        let json = json!({
            "version": MARKER_VERSION,
            "claim": self.token.to_string(),
            "offset": self.offset,
            "answers": self.answers.map(|challenge| challenge.to_string()),
            "checkIntervalMs": self.check_interval.as_millis() as u64,
        });
        json.to_string().into()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let json: Value = serde_json::from_slice(bytes).map_err(Error::corrupt)?;
        if let Some(version) = json["version"].as_u64().filter(|it| *it != MARKER_VERSION) {
            return Err(Error::Unsupported(format!("marker version {version}")));
        }
        let uuid = |name: &str| json[name].as_str()?.parse().ok();
        let marker = || {
            let check_interval = Duration::from_millis(json["checkIntervalMs"].as_u64()?);
            Some(Self {
                token: uuid("claim")?,
                offset: json["offset"].as_i64().filter(|offset| (0..i64::MAX).contains(offset))?,
                answers: uuid("answers"),
                check_interval: check_interval.min(CHECK_INTERVAL_MAX),
            })
        };
        marker().ok_or_else(|| Error::corrupt("a field is missing or invalid"))
    }
}

/// Why a broker leaves a store alone.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the cluster's remote segments are in {0}")]
    Elsewhere(String),
    #[error(
        "it lacks the marker that the cluster has written, so it is another store, a directory that the \
         hosts do not share, or was emptied"
    )]
    NoMarker,
    #[error("it lacks the cluster's newest segments, such as {0}")]
    NoSegments(String),
    #[error(
        "its owner has metadata that this cluster lacks: this one runs on a copy of its data \
         directories, or a copy has taken over the store, or it has lost records of \
         __remote_log_metadata"
    )]
    Outdated,
    #[error(
        "this broker's log directories were copied or moved, and their original may still need the \
         objects"
    )]
    Copied,
    #[error("its marker cannot be used: {0}")]
    Invalid(Error),
}

/// Whose a store is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Neither the store nor the metadata knows of an owner.
    Unclaimed,
    /// This cluster's, or that of a copy with the same claims.
    Claimed(Marker),
    Refused(Refusal),
}

impl Verdict {
    /// `bound` is the location that the metadata named before the marker was read. The marker comes
    /// with whether the metadata has its claim.
    pub fn of(
        location: &str,
        bound: Option<&str>,
        marker: Option<Result<(Marker, bool), Error>>,
    ) -> Self {
        Self::Refused(match (bound, marker) {
            (Some(bound), _) if bound != location => Refusal::Elsewhere(bound.to_owned()),
            (None, None) => return Self::Unclaimed,
            (_, Some(Ok((marker, true)))) => return Self::Claimed(marker),
            (Some(_), None) => Refusal::NoMarker,
            (_, Some(Ok((_, false)))) => Refusal::Outdated,
            (_, Some(Err(error))) => Refusal::Invalid(error),
        })
    }
}

/// How far a broker is in showing that no other copy of its cluster is running.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Standing {
    #[default]
    Starting,
    /// Its challenge has been in the store since this time.
    Challenging(Uuid, Duration),
    /// Nobody has answered its challenge in time, and it runs on a copy.
    Unanswered(Uuid),
    Owner,
    /// The last verdict was a refusal.
    Refused,
}

/// What a broker does next with a store that is [claimed](Verdict::Claimed).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Challenge,
    Wait,
    /// Is [refused](Refusal::Copied) until this challenge is answered.
    Yield(Uuid),
    /// Writes a new claim, and is then an owner.
    Claim,
    /// Is an owner.
    Own,
}

/// What a broker knows about itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Candidate {
    /// It has used the store since its last claim.
    pub has_changed: bool,
    /// Its log directories are copies.
    pub is_copy: bool,
}

impl Standing {
    /// `challenge` is the one in the store, read after the marker. `now` is on a monotonic clock.
    pub fn next(
        self,
        marker: &Marker,
        challenge: Option<Uuid>,
        broker: Candidate,
        now: Duration,
    ) -> Step {
        // A challenge that has replaced its own is later, so an answer to it proves as much.
        let is_answered = |own| marker.answers.is_some_and(|it| it == own || Some(it) == challenge);
        match self {
            Self::Starting | Self::Refused => Step::Challenge,
            Self::Challenging(own, _) | Self::Unanswered(own) if is_answered(own) => Step::Own,
            Self::Challenging(_, since)
                if now < since + marker.check_interval * CHECKS_TO_ANSWER =>
            {
                Step::Wait
            }
            Self::Challenging(own, _) if broker.is_copy => Step::Yield(own),
            Self::Unanswered(own) => Step::Yield(own),
            Self::Owner if marker.answers == challenge && !broker.has_changed => Step::Own,
            Self::Challenging(..) | Self::Owner => Step::Claim,
        }
    }

    pub fn is_refused(self) -> bool {
        matches!(self, Self::Refused | Self::Unanswered(_))
    }
}

/// Returns the content of a dispute that is renewed at this time.
pub fn dispute(now_ms: i64) -> Bytes {
    now_ms.to_string().into()
}

/// Whether a stored dispute is in force. One that cannot be read is.
pub fn is_disputed(dispute: &[u8], now_ms: i64) -> bool {
    let renewed_ms = str::from_utf8(dispute).ok().and_then(|text| text.parse::<i64>().ok());
    renewed_ms.is_none_or(|it| it.abs_diff(now_ms) < DISPUTE_MS)
}

/// What an operator sets to adopt a store in spite of a refusal. It is valid for one state of the
/// store and the metadata, so a setting that is left in a file has no effect later.
pub fn adoption_code(location: &str, binding: Option<&Claim>, marker: &[u8]) -> String {
    let token = binding.map_or(Uuid::ZERO, |claim| claim.token);
    format!("{:08x}", records::crc32c(&[location.as_bytes(), &token.0, marker].concat()))
}
