//! The groups of an envelope's sender, in a tagged field of its principal that Apache Kafka skips.
//! Format: the `is_partial` flag, then compact strings to the end.

use security::Groups;
use wire::extension::tag::PRINCIPAL_GROUPS;
use wire::{DecodeError, EncodeError, Reader, TaggedFields, Writer};

pub(crate) fn write(groups: &Groups) -> Result<TaggedFields, EncodeError> {
    let mut fields = TaggedFields::new();
    if *groups != Groups::NONE {
        let mut writer = Writer::new();
        writer.bool(groups.is_partial());
        groups.names().iter().try_for_each(|name| writer.str(name, true))?;
        fields.push(PRINCIPAL_GROUPS, writer.finish()?.flatten().unwrap_or_default());
    }
    Ok(fields)
}

pub(crate) fn read(fields: &TaggedFields) -> Result<Groups, DecodeError> {
    let Some((_, bytes)) = fields.as_slice().iter().find(|(tag, _)| *tag == PRINCIPAL_GROUPS)
    else {
        return Ok(Groups::NONE);
    };
    let mut reader = Reader::new(bytes.clone());
    let (is_partial, mut names) = (reader.bool()?, Vec::new());
    while !reader.unread().is_empty() {
        names.push(reader.str(true)?);
    }
    Ok(Groups::new(names, is_partial))
}
