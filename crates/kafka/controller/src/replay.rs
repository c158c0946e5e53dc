//! Decodes metadata records and applies them to an image, and checks that this release supports it.

use std::path::Path;

use bytes::Bytes;
use env::Files;
use metadata::features::{self, KRAFT_VERSION, UnsupportedFeature};
use metadata::{Image, LoadError, Loader, MetadataVersion, Provenance, RecordBatch, Update};
use quorum_node::{CommittedBatch, LoadedSnapshot, StoredLog};
use wire::DecodeError;
use wire::stored::metadata::MetadataRecord;

/// A fatal error in replaying the metadata log. The node has to stop.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    /// The quorum node stopped, or could not read its log.
    #[error(transparent)]
    Quorum(#[from] quorum_node::Error),
    /// A record is inconsistent with earlier ones.
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error(transparent)]
    Feature(#[from] UnsupportedFeature),
    /// A record of a type or version that is not known here.
    #[error(
        "metadata record at offset {offset}: {source}. A newer release may have written it: the \
         log is at metadata.version {version}, and this release supports up to {latest}",
        latest = MetadataVersion::LATEST
    )]
    Decode { offset: i64, version: MetadataVersion, source: DecodeError },
}

/// Replays the metadata log read-only, to find errors that would stop the node after it has begun
/// to write. Blocks on disk I/O. `static_voters` is the length of `controller.quorum.voters` on a
/// controller, and `None` on a node that is only a broker.
///
/// # Errors
/// The log has a record or a feature level that this release cannot apply, or has lost committed
/// records that no other voter has.
pub fn check_stored(
    files: &Files,
    log_dir: &Path,
    static_voters: Option<usize>,
) -> Result<(), MetadataError> {
    let Some(mut log) = StoredLog::open(files, log_dir)? else { return Ok(()) };
    let mut loader = Loader::default();
    if let Some(snapshot) = log.snapshot.take() {
        load_snapshot(&mut loader, snapshot)?;
    }
    for batches in &mut log {
        load_batches(&mut loader, batches)?;
    }
    check_features(loader.image(), log.kraft_version)?;
    Ok(static_voters.map_or(Ok(()), |voters| log.check_complete(files, voters))?)
}

/// Checks that this release supports the feature levels of an image.
///
/// # Errors
/// The first level that it does not support.
pub fn check_features(image: &Image, kraft_version: i16) -> Result<(), MetadataError> {
    let mut levels = image.features.levels().chain([(KRAFT_VERSION, kraft_version)]);
    Ok(levels.try_for_each(|(name, level)| features::check_supported(name, level))?)
}

pub(crate) fn load_batches(
    loader: &mut Loader,
    batches: Vec<CommittedBatch>,
) -> Result<Vec<Update>, MetadataError> {
    let mut decoded = Vec::with_capacity(batches.len());
    for batch in batches {
        let CommittedBatch { base_offset, last_offset, epoch, append_time_ms, records } = batch;
        let (records, failure) = decode(records);
        let offset = base_offset + records.len() as i64;
        decoded.push(RecordBatch { base_offset, last_offset, epoch, append_time_ms, records });
        if let Some(source) = failure {
            loader.load_batches(decoded)?;
            return Err(undecodable(loader, offset, source));
        }
    }
    Ok(loader.load_batches(decoded)?)
}

pub(crate) fn load_snapshot(
    loader: &mut Loader,
    snapshot: LoadedSnapshot,
) -> Result<Update, MetadataError> {
    let provenance = Provenance {
        last_contained_offset: snapshot.id.offset - 1,
        last_contained_epoch: snapshot.id.epoch,
        last_contained_log_time_ms: snapshot.last_contained_log_timestamp,
    };
    let (records, failure) = decode(snapshot.records);
    let update = loader.load_snapshot(provenance, records)?;
    match failure {
        Some(source) => Err(undecodable(loader, provenance.last_contained_offset, source)),
        None => Ok(update),
    }
}

/// Decodes records up to the first that cannot be decoded. Callers apply those before it first: an
/// unsupported `metadata.version` among them is the better explanation.
fn decode(encoded: Vec<Bytes>) -> (Vec<MetadataRecord>, Option<DecodeError>) {
    let mut records = Vec::with_capacity(encoded.len());
    for record in encoded {
        match MetadataRecord::decode(record) {
            Ok((record, _)) => records.push(record),
            Err(error) => return (records, Some(error)),
        }
    }
    (records, None)
}

fn undecodable(loader: &Loader, offset: i64, source: DecodeError) -> MetadataError {
    let version = loader.image().features.metadata_version_or_minimum();
    MetadataError::Decode { offset, version, source }
}
