//! Reads the wanted columns of a key or a value, by the schema that each record names or contains.

use std::collections::BTreeMap;
use std::sync::Arc;

use convert::{Item, JsonPayload, Payload, Projection};
use schema::framing::{Frame, prefix};
use smallvec::SmallVec;
use sql_scalar::{Field, Type};
use sql_types::Value;
use topic_rows::debezium::{
    Changes, Envelope, has_projected_image, has_projected_row, json_row, no_envelope,
};
use topic_rows::decoders::{self, Decoders};
use topic_rows::detect::is_unframed;

use super::json_read::{self, Target};
use super::lineage::{self, SourceColumn};
use super::member_order::MemberOrder;
use super::schema_read::{Conversion, Members, Source as _};
use super::{Codec, Convention, EpochUnit, Form, OtherMembers, text};
use crate::debezium::{self, Event};
use crate::{Error, RegistrySchema, Result, Schemas, json};

pub struct RowReader {
    codec: Codec,
    unit: Option<EpochUnit>,
    /// The header that values without a schema ID would have.
    unframed: Option<[u8; 5]>,
    fields: Vec<Field>,
    /// `None` for a key, all of whose fields are read.
    slots: Option<Vec<Option<usize>>>,
    /// Wanted fields, each with the timestamp after which a change event must have it.
    required: Vec<(usize, i64)>,
    /// As `fields`.
    columns: Vec<SourceColumn>,
    others: OtherMembers,
    order: MemberOrder,
    schemas: Arc<dyn Schemas>,
    /// An application's JSON Schema has no decoder: it says nothing that reading needs.
    decoders: Decoders<RegistrySchema, Option<Decoder>>,
}

/// Which row of a change event is read.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Image {
    /// The new row, which must be complete.
    #[default]
    Whole,
    /// The new row of any change, with [`Value::unchanged`] for what an update has left out.
    After,
    /// The old row, likewise.
    Before,
}

/// How a change event is read.
#[derive(Clone, Copy, Default)]
pub struct Reading {
    pub image: Image,
    /// Whether the columns were inferred from earlier events. It is then a schema change if this one
    /// lacks a wanted column, or has a value of another type that does not fit.
    pub follows_inference: bool,
    /// Of the record, for [`RowReader::with_required`].
    pub timestamp: i64,
}

/// What [`RowReader::read_next`] remembers of the last record.
#[derive(Default)]
pub struct Recent {
    registered: decoders::Recent<Option<Decoder>>,
    /// What precedes the payload of an event with the last schema that came in a record, and its decoder.
    described: Option<(String, Arc<Option<Decoder>>)>,
}

/// So many wanted fields need no allocation.
const ITEMS_INLINE: usize = 24;

struct Decoder {
    payload: Box<dyn Payload>,
    content: Content,
    projection: Projection,
    /// The same for [`Image::Before`], if the schema has that row. Its items have the same positions.
    before: Option<Projection>,
}

enum Content {
    Bare(Conversion),
    Record(Members, Option<Envelope>),
}

impl RowReader {
    /// `slots` has, for each field of a value, its position in the row if it is wanted. Without
    /// them, this reads a key: all of its fields, in their order.
    pub fn new(
        codec: Codec,
        fields: Vec<Field>,
        slots: Option<Vec<Option<usize>>>,
        schemas: Arc<dyn Schemas>,
    ) -> Self {
        let decoders = Decoders::new(RegistrySchema::is_protobuf);
        RowReader {
            codec,
            unit: None,
            unframed: None,
            columns: vec![SourceColumn::default(); fields.len()],
            order: MemberOrder::new(&fields, None),
            fields,
            slots,
            required: Vec::new(),
            others: OtherMembers::default(),
            schemas,
            decoders,
        }
    }

    /// Makes it follow these columns of a captured table through renames, and give older rows their
    /// defaults.
    pub fn with_source_columns(self, by_name: &BTreeMap<String, SourceColumn>) -> Self {
        let known = |field: &Field| by_name.get(field.name.as_str()).cloned().unwrap_or_default();
        RowReader { columns: self.fields.iter().map(known).collect(), ..self }
    }

    /// Makes it an error, and not NULL, if a change event lacks one of these columns and is later than
    /// the column's timestamp.
    pub fn with_required(self, after_ms: &BTreeMap<String, i64>) -> Self {
        let wanted = (0..self.fields.len()).filter(|at| self.target().slot(*at).is_some());
        let required =
            wanted.filter_map(|at| Some((at, *after_ms.get(&*self.fields[at].name)?))).collect();
        RowReader { required, ..self }
    }

    /// Sets what becomes of the members of JSON that have no column.
    pub fn with_other_members(self, others: OtherMembers) -> Self {
        RowReader { others, order: MemberOrder::new(&self.fields, others.field), ..self }
    }

    /// Sets what the numbers of JSON mean as timestamps.
    pub fn with_unit(self, unit: Option<EpochUnit>) -> Self {
        RowReader { unit, ..self }
    }

    /// Sets the ID of the schema for binary values that name none.
    pub fn with_unframed(self, id: Option<i32>) -> Self {
        RowReader { unframed: id.map(prefix), ..self }
    }

    /// Reads into `row`, which has a null in each slot. Returns false if the bytes stand for no row.
    /// `schema_header` is the record's `__key_schema_id` or `__value_schema_id`.
    ///
    /// # Errors
    /// The bytes do not fit the columns, or the registry is unavailable.
    pub fn read(
        &self,
        bytes: &[u8],
        schema_header: Option<&[u8]>,
        row: &mut [Value],
    ) -> Result<bool> {
        self.read_as(Reading::default(), bytes, schema_header, row)
    }

    /// # Errors
    /// As [`Self::read`].
    pub fn read_as(
        &self,
        how: Reading,
        bytes: &[u8],
        schema_header: Option<&[u8]>,
        row: &mut [Value],
    ) -> Result<bool> {
        self.read_next(&mut Recent::default(), how, bytes, schema_header, row)
    }

    /// As [`Self::read_as`], for one of many records. `recent` must be used with no other reader.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn read_next(
        &self,
        recent: &mut Recent,
        how: Reading,
        bytes: &[u8],
        schema_header: Option<&[u8]>,
        row: &mut [Value],
    ) -> Result<bool> {
        let Codec { form, convention, .. } = self.codec;
        let has_row = match (form, self.frame(recent, bytes, schema_header)?, convention) {
            (Form::Text, ..) => self.set_only(row, &|ty| text::parse(utf8(bytes)?, ty)),
            (Form::Binary, ..) => self.set_only(row, &|ty| binary(bytes, ty)),
            (_, Some(frame), _) => self.framed(recent, how, &frame, row),
            (.., Convention::Plain | Convention::Own) => self.json(how, utf8(bytes)?, row),
            _ => self.event(recent, how, bytes, row),
        }?;
        if form.is_envelope() {
            for (at, field) in self.fields.iter().enumerate() {
                if let Some(slot) = self.target().slot(at)
                    && debezium::is_unavailable(&row[slot])
                {
                    if how.image == Image::Whole {
                        return Err(debezium::unavailable().inside(&field.name));
                    }
                    row[slot] = Value::unchanged();
                }
            }
        }
        Ok(has_row)
    }

    /// Reads what has no schema ID, and may contain its schema.
    fn event(
        &self,
        recent: &mut Recent,
        how: Reading,
        bytes: &[u8],
        row: &mut [Value],
    ) -> Result<bool> {
        // If all that follows is read as one object, it is the payload, and finding its end took no pass.
        if let Some((head, decoder)) = &recent.described
            && let Some([payload @ .., b'}']) = bytes.strip_prefix(head.as_bytes())
            && matches!(payload, [b'{', .., b'}'])
            && let Ok(has_row) = self.decode(how, decoder, payload, row)
        {
            return Ok(has_row);
        }
        match self.decoders.event(bytes, None)? {
            Event::Registered(frame) => self.framed(recent, how, &frame, row),
            Event::Plain(json) => self.json(how, json, row),
            Event::Described { schema, payload } => {
                let decoder = self.decoders.described(schema, |it| self.decoder(it).map(Some))?;
                let read = self.decode(how, &decoder, payload.as_bytes(), row);
                let head = [r#"{"schema":"#, schema, r#","payload":"#].concat();
                recent.described = Some((head, decoder));
                read
            }
        }
    }

    fn frame<'a>(
        &'a self,
        recent: &mut Recent,
        bytes: &'a [u8],
        header: Option<&'a [u8]>,
    ) -> Result<Option<Frame<'a>>> {
        if let Some(frame) = self.unframed.as_ref().and_then(|it| Frame::read(bytes, Some(&it[..])))
        {
            let (decoder, _) = self.registered(recent, &frame)?;
            if decoder.as_ref().is_some_and(|it| is_unframed(&*it.payload, bytes, header)) {
                return Ok(Some(frame));
            }
        }
        Ok(Frame::read(bytes, header))
    }

    fn target(&self) -> Target<'_> {
        Target {
            fields: &self.fields,
            slots: self.slots.as_deref(),
            is_key: self.slots.is_none(),
            unit: self.unit,
        }
    }

    fn set_only(&self, row: &mut [Value], read: &dyn Fn(&Type) -> Result<Value>) -> Result<bool> {
        if let Some(field) = self.fields.first()
            && let Some(slot) = self.target().slot(0)
        {
            row[slot] = read(&field.ty).map_err(|error| error.inside(&field.name))?;
        }
        Ok(true)
    }

    fn json(&self, how: Reading, text: &str, row: &mut [Value]) -> Result<bool> {
        let Codec { form, convention, .. } = self.codec;
        let mut text = text.strip_prefix('\u{feff}').unwrap_or(text).trim_ascii();
        if form == Form::Bare {
            let raw = json::raw(text)?;
            return self.set_only(row, &|ty| json_read::value(raw, ty, convention, self.unit));
        }
        if text == "null" {
            return Ok(false);
        }
        let event = text;
        if form.is_envelope() {
            let found = match how.image {
                Image::Before => json::members(text, ["before"])?[0].filter(|it| *it != "null"),
                _ => json_row(text, self.changes(how))?,
            };
            let Some(found) = found else { return Ok(false) };
            text = found;
        }
        if !text.starts_with('{') {
            return Err(Error::invalid("the record has no schema ID, and is not a JSON object"));
        }
        let found =
            json_read::object(text, self.target(), &self.order, convention, self.others, row)?;
        if self.required.iter().any(|it| how.timestamp > it.1)
            && how.image != Image::Before
            && found < self.slots.iter().flatten().flatten().count()
            && debezium::has_all_columns(event)
        {
            self.check_members(how, text)?;
        }
        Ok(true)
    }

    /// Fails if the row of a change event without a schema lacks a required column.
    fn check_members(&self, how: Reading, row: &str) -> Result<()> {
        let mut is_present = vec![false; self.fields.len()];
        json::each_member(row, &mut |name, _| {
            if let Some(at) = self.target().find(name) {
                is_present[at] = true;
            }
            Ok(())
        })?;
        self.check_required(how, &|at| !is_present[at])
    }

    fn check_required(&self, how: Reading, is_missing: &dyn Fn(usize) -> bool) -> Result<()> {
        let gone = self.required.iter().find(|it| how.timestamp > it.1 && is_missing(it.0));
        gone.map_or(Ok(()), |it| Err(self.gone(it.0)))
    }

    fn gone(&self, field: usize) -> Error {
        lineage::dropped(&self.fields[field].name)
    }

    fn changes(&self, how: Reading) -> Changes {
        if self.codec.form == Form::InsertEnvelope && how.image == Image::Whole {
            Changes::Inserts
        } else {
            Changes::All
        }
    }

    fn framed(
        &self,
        recent: &mut Recent,
        how: Reading,
        frame: &Frame<'_>,
        row: &mut [Value],
    ) -> Result<bool> {
        let (decoder, payload) = self.registered(recent, frame)?;
        self.decode(how, decoder, payload, row)
    }

    fn registered<'r, 'a>(
        &self,
        recent: &'r mut Recent,
        frame: &Frame<'a>,
    ) -> Result<(&'r Option<Decoder>, &'a [u8])> {
        let fetch = |id| self.schemas.by_id(id);
        let compile = |schema: &RegistrySchema, message: &[usize]| self.compile(schema, message);
        self.decoders.registered_after(&mut recent.registered, frame, fetch, compile)
    }

    fn compile(&self, schema: &RegistrySchema, message: &[usize]) -> Result<Option<Decoder>> {
        let payload: Box<dyn Payload> = match &*schema.schema_type {
            "JSON" if !schema.schema.contains("\"connect.") => return Ok(None),
            // Its own codec would replace a NULL with the column's default.
            "JSON" if self.codec.form.is_envelope() => {
                Box::new(JsonPayload::new(Arc::clone(schema.payload(&[])?.schema())))
            }
            _ => schema.payload(message)?,
        };
        self.decoder(payload).map(Some)
    }

    fn decoder(&self, payload: Box<dyn Payload>) -> Result<Decoder> {
        let schema = payload.schema();
        let form = self.codec.form;
        let is_debezium = self.codec.convention == Convention::Debezium;
        if let (Form::Bare, [only]) = (form, &self.fields[..]) {
            let content = Content::Bare(Conversion::new(schema, &only.ty, is_debezium));
            return Ok(Decoder { payload, content, projection: Projection::whole(), before: None });
        }
        let envelope = form.is_envelope().then(|| Envelope::detect(schema).ok_or_else(no_envelope));
        let envelope = envelope.transpose()?;
        let row = envelope.map_or(schema, |envelope| envelope.row_schema(schema));
        let mut members = if envelope.is_some() && is_debezium {
            Members::of_event(row, self.target(), &self.columns, form == Form::Envelope)
        } else {
            Members::new(row, self.target(), is_debezium)
        };
        let mut project = |mut projection: Projection, row: &[usize]| {
            members.project(&mut projection, row);
            projection
        };
        let before = envelope.zip(schema.field("before"));
        let before = before.map(|(envelope, (at, _))| project(envelope.projection(at), &[at]));
        let projection = match envelope {
            Some(envelope) => project(envelope.projection(envelope.after()), &[envelope.after()]),
            None => project(Projection::of_struct(), &[]),
        };
        Ok(Decoder { payload, content: Content::Record(members, envelope), projection, before })
    }

    fn decode(
        &self,
        how: Reading,
        decoder: &Option<Decoder>,
        bytes: &[u8],
        row: &mut [Value],
    ) -> Result<bool> {
        let Some(decoder) = decoder else { return self.json(how, utf8(bytes)?, row) };
        let before = decoder.before.as_ref().filter(|_| how.image == Image::Before);
        let projection = before.unwrap_or(&decoder.projection);
        let mut items: SmallVec<Item<'_>, ITEMS_INLINE> = SmallVec::new();
        items.resize_with(projection.item_count(), Item::default);
        let items = items.as_mut_slice();
        decoder.payload.project(bytes, projection, items)?;
        let items = &*items;
        let (members, envelope) = match &decoder.content {
            Content::Bare(conversion) => {
                return self.set_only(row, &|_| items[0].convert(conversion));
            }
            Content::Record(members, envelope) => (members, envelope),
        };
        let has_row = match how.image {
            Image::Before => before.is_some() && has_projected_image(items),
            _ => has_projected_row(items, envelope.is_some(), self.changes(how))?,
        };
        if !has_row {
            return Ok(false);
        }
        self.check_columns(how, members)?;
        let read = match how.image {
            Image::Whole => members.read(items, row),
            _ => members.read_partial(items, row),
        };
        read.map(|()| true).map_err(|error| {
            let schema = decoder.payload.schema();
            let schema = envelope.map_or(schema, |it| it.row_schema(schema));
            let misfits = members.misfits(schema, self.target(), items);
            self.new_type(how, &misfits).unwrap_or(error)
        })
    }

    /// Fails if the database has lost a wanted column, or its values.
    fn check_columns(&self, how: Reading, members: &Members) -> Result<()> {
        self.check_required(how, &|at| members.missing.contains(&at))?;
        // A key with other columns is a new primary key, which its reader's caller reports.
        match (members.missing.first(), members.replaced) {
            (Some(at), _) if how.follows_inference && self.slots.is_some() => Err(self.gone(*at)),
            (_, Some(at)) => Err(lineage::retyped(&self.fields[at].name)),
            _ => Ok(()),
        }
    }

    /// Returns a schema change if a value does not fit because its column has a new type.
    fn new_type(&self, how: Reading, misfits: &[(usize, Type)]) -> Option<Error> {
        let (at, _) = misfits.iter().find(|(at, found)| {
            let is_required = self.required.iter().any(|it| it.0 == *at && how.timestamp > it.1);
            (how.follows_inference || is_required)
                && self.columns[*at].is_retyped(&self.fields[*at], found, how.follows_inference)
        })?;
        Some(lineage::retyped(&self.fields[*at].name))
    }
}

fn utf8(bytes: &[u8]) -> Result<&str> {
    schema::json::utf8(bytes).ok_or_else(|| Error::invalid("the bytes are not valid UTF-8"))
}

/// Kafka's serializers write numbers, strings and bytes as PostgreSQL's binary format does.
fn binary(bytes: &[u8], ty: &Type) -> Result<Value> {
    sql_scalar::from_binary(bytes, ty, &text::UTC).map_err(|_| text::invalid(ty))
}
