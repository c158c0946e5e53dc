//! `google.protobuf.Any` as JSON: `@type` beside the fields of the packed message.
//!
//! The type is looked for in the schema, its references and the well-known files. A message of
//! another type is `@value`, its bytes in Base64.

use super::encode::Writer;
use super::special;
use super::to_json::{Purpose, Reader};
use crate::json::write_text;
use crate::protobuf::binary::write_bytes;
use crate::typed::Datum;
use crate::{Error, Style, base64};

fn type_name(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}

pub(super) fn to_json(
    reader: &mut Reader<'_>,
    (url, bytes): (&[u8], &[u8]),
    out: &mut String,
) -> Result<(), Error> {
    if url.is_empty() && bytes.is_empty() {
        out.push_str("{}");
        return Ok(());
    }
    let url = std::str::from_utf8(url).map_err(|_| reader.error("the type URL is not UTF-8"))?;
    out.push_str("{\"@type\":");
    write_text(out, url);
    let (name, depth, mut packed) = (type_name(url), reader.path.depth(), String::new());
    reader.path.enter("value");
    // A packed date or decimal is written as its fields, so that `@type` can be added to them.
    let purpose = reader.purpose;
    if !name.starts_with("google.protobuf.")
        && reader.layouts.get(name).is_some_and(|it| it.is_well_known)
    {
        reader.purpose = Purpose::Show(Style::Standard);
    }
    let read = reader.message(name, bytes, &mut packed);
    reader.purpose = purpose;
    reader.path.truncate(depth);
    match read {
        Ok(()) if special::has_own_json(name) || !packed.starts_with('{') => {
            out.extend([",\"value\":", &packed, "}"])
        }
        Ok(()) if packed == "{}" => out.push('}'),
        Ok(()) => out.extend([",", packed.strip_prefix('{').unwrap_or(&packed)]),
        // Protobuf does not parse the packed message either until it is unpacked.
        Err(Error::Invalid(_)) => out.extend([",\"@value\":\"", &base64::encode(bytes), "\"}"]),
        Err(other) => return Err(other),
    }
    Ok(())
}

pub(super) fn from_datum(writer: &mut Writer<'_>, datum: &Datum<'_>) -> Result<Vec<u8>, Error> {
    let not_any = || writer.error("expected an object with \"@type\" for google.protobuf.Any");
    let fields = datum.as_object().ok_or_else(not_any)?;
    if fields.is_empty() {
        return Ok(Vec::new());
    }
    let url = datum.get("@type").and_then(Datum::as_text).ok_or_else(not_any)?;
    let only = |name: &str| datum.get(name).filter(|_| fields.len() == 2);
    let (name, raw, wrapped) = (type_name(url), only("@value"), only("value"));
    writer.path.enter("value");
    let packed = if let Some(raw) = raw {
        let bytes = raw.as_text().and_then(base64::decode);
        bytes.ok_or_else(|| writer.error("\"@value\" must be a Base64 string"))?
    } else if writer.layouts.get(name).is_none() {
        return Err(writer.error(format!(
            "the schema does not define '{name}'; give the serialized message in Base64 as \"@value\""
        )));
    } else if special::has_own_json(name) {
        let what = || writer.error(format!("expected only \"@type\" and \"value\" for '{name}'"));
        let wrapped = wrapped.ok_or_else(what)?;
        writer.message(name, wrapped)?
    } else {
        let others = fields.clone().into_iter().filter(|(name, _)| name != "@type");
        writer.message(name, &Datum::from_iter(others))?
    };
    writer.path.leave();
    let mut out = Vec::new();
    write_bytes(&mut out, 1, url.as_bytes());
    if !packed.is_empty() {
        write_bytes(&mut out, 2, &packed);
    }
    Ok(out)
}
