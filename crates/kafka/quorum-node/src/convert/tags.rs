//! Ottla's own tagged fields in the quorum's messages. Apache Kafka ignores them (KIP-482).

use bytes::Bytes;
use quorum::{ReplicaKey, VoterStatus, message};
use wire::extension::tag::{DIRECTORIES, LOG_ID, UNVERIFIED_VOTER, VOTER_STATUS};
use wire::{Request, Response, TaggedFields, Uuid};

const UNVERIFIED: u8 = 1;
const RECOVERING: u8 = 2;

fn get<const N: usize>(fields: &TaggedFields, tag: u32) -> Option<[u8; N]> {
    let (_, value) = fields.as_slice().iter().find(|(known, _)| *known == tag)?;
    value[..].try_into().ok()
}

fn push_log_id(fields: &mut TaggedFields, log_id: Option<u64>) {
    if let Some(id) = log_id {
        fields.push(LOG_ID, Bytes::copy_from_slice(&id.to_be_bytes()));
    }
}

/// Adds the tagged fields to a request, if its version supports them.
pub(crate) fn tag_request(
    request: &mut Request,
    version: i16,
    log_id: Option<u64>,
    origin: &message::Request,
) {
    let fields = match request {
        Request::Vote(request) => &mut request.unknown_tagged_fields,
        Request::BeginQuorumEpoch(request) if version >= 1 => &mut request.unknown_tagged_fields,
        Request::EndQuorumEpoch(request) if version >= 1 => &mut request.unknown_tagged_fields,
        Request::Fetch(request) => &mut request.unknown_tagged_fields,
        Request::FetchSnapshot(request) => &mut request.unknown_tagged_fields,
        _ => return,
    };
    push_log_id(fields, log_id);
    match origin {
        message::Request::Vote(vote) if vote.status != VoterStatus::default() => {
            let flags = (u8::from(vote.status.is_unverified) * UNVERIFIED)
                | (u8::from(vote.status.is_recovering) * RECOVERING);
            fields.push(VOTER_STATUS, Bytes::copy_from_slice(&[flags]));
        }
        message::Request::Fetch(fetch) if fetch.is_unverified => {
            fields.push(UNVERIFIED_VOTER, Bytes::copy_from_slice(&fetch.replica.id.to_be_bytes()));
        }
        _ => {}
    }
}

pub(super) fn unverified_voter(fields: &TaggedFields) -> Option<i32> {
    get(fields, UNVERIFIED_VOTER).map(i32::from_be_bytes)
}

pub(super) fn tag_directories(response: &mut Response, directories: &[ReplicaKey]) {
    if let Response::Fetch(response) = response
        && !directories.is_empty()
    {
        let entry = |key: &ReplicaKey| key.id.to_be_bytes().into_iter().chain(key.directory_id.0);
        let bytes: Vec<u8> = directories.iter().flat_map(entry).collect();
        response.unknown_tagged_fields.push(DIRECTORIES, bytes.into());
    }
}

pub(super) fn directories(fields: &TaggedFields) -> Vec<ReplicaKey> {
    let values = fields.as_slice().iter().filter(|(tag, _)| *tag == DIRECTORIES);
    let entry = |bytes: &[u8]| {
        let (id, directory_id) = bytes.split_first_chunk()?;
        Some(ReplicaKey::new(i32::from_be_bytes(*id), Uuid(directory_id.try_into().ok()?)))
    };
    values.flat_map(|(_, value)| value.chunks(20)).filter_map(entry).collect()
}

/// A replica that starts from a snapshot never sees the first batch, so the leader names its log.
pub(crate) fn tag_response(response: &mut Response, log_id: Option<u64>) {
    if let Response::FetchSnapshot(response) = response {
        push_log_id(&mut response.unknown_tagged_fields, log_id);
    }
}

pub(crate) fn log_id_of_request(request: &Request) -> Option<u64> {
    let fields = match request {
        Request::Vote(request) => &request.unknown_tagged_fields,
        Request::BeginQuorumEpoch(request) => &request.unknown_tagged_fields,
        Request::EndQuorumEpoch(request) => &request.unknown_tagged_fields,
        Request::Fetch(request) => &request.unknown_tagged_fields,
        Request::FetchSnapshot(request) => &request.unknown_tagged_fields,
        _ => return None,
    };
    get(fields, LOG_ID).map(u64::from_be_bytes)
}

pub(crate) fn log_id_of_response(response: &Response) -> Option<u64> {
    let Response::FetchSnapshot(response) = response else { return None };
    get(&response.unknown_tagged_fields, LOG_ID).map(u64::from_be_bytes)
}

pub(super) fn voter_status(fields: &TaggedFields) -> VoterStatus {
    let [flags] = get(fields, VOTER_STATUS).unwrap_or([0]);
    VoterStatus { is_unverified: flags & UNVERIFIED != 0, is_recovering: flags & RECOVERING != 0 }
}
