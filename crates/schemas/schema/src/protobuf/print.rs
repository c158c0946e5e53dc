//! The text that the registry stores: one layout for all files, without comments.

use std::fmt::Write;

use super::elements::{
    Call, Constant, Definition, Enum, Extend, Extensions, Field, File, Group, Kind, Label,
    MAX_NUMBER, Message, Oneof, Reserved, Service, Setting, Syntax, Value,
};

pub(super) fn print(file: &File) -> String {
    let mut page = Page::default();
    if let Some(syntax) = file.syntax {
        let name = if syntax == Syntax::Proto2 { "proto2" } else { "proto3" };
        page.line(&format!("syntax = \"{name}\";"));
    }
    if let Some(package) = &file.package {
        page.line(&format!("package {package};"));
    }
    if !file.imports.is_empty() || !file.public_imports.is_empty() {
        page.line("");
    }
    file.imports.iter().for_each(|path| page.line(&format!("import \"{path}\";")));
    file.public_imports.iter().for_each(|path| page.line(&format!("import public \"{path}\";")));
    page.part(&file.options, Page::option);
    page.types(&file.types);
    page.part(&file.extends, Page::extend);
    page.part(&file.services, Page::service);
    page.out
}

#[derive(Default)]
struct Page {
    out: String,
    indent: usize,
}

impl Page {
    /// Writes lines, each indented.
    fn line(&mut self, text: &str) {
        for line in text.split('\n') {
            self.out.extend(std::iter::repeat_n("  ", self.indent));
            self.out.push_str(line);
            self.out.push('\n');
        }
    }

    /// Ends the line of a brace, or else writes a blank line. In a nested message the blank line is
    /// indented, as the registry stores it.
    fn gap(&mut self) {
        if !self.out.ends_with('{') {
            self.out.extend(std::iter::repeat_n("  ", self.indent.saturating_sub(1)));
        }
        self.out.push('\n');
    }

    /// Prints elements of one kind, after a blank line.
    fn part<T>(&mut self, things: &[T], print: impl Fn(&mut Self, &T)) {
        if !things.is_empty() {
            self.gap();
            things.iter().for_each(|thing| print(self, thing));
        }
    }

    /// Prints a block in braces. Its parts begin with the line break after the brace, so that an
    /// empty block stays on one line.
    fn block(&mut self, head: &str, parts: impl FnOnce(&mut Self)) {
        self.out.extend(std::iter::repeat_n("  ", self.indent));
        self.out.push_str(head);
        self.out.push_str(" {");
        let start = self.out.len();
        self.indent += 1;
        parts(self);
        self.indent -= 1;
        if self.out.len() > start {
            self.out.extend(std::iter::repeat_n("  ", self.indent));
        }
        self.out.push_str("}\n");
    }

    /// Messages before enums, whatever their order was.
    fn types(&mut self, types: &[Definition]) {
        if types.is_empty() {
            return;
        }
        self.gap();
        types.iter().filter_map(Definition::message).for_each(|message| self.message(message));
        for definition in types {
            if let Definition::Enum(of) = definition {
                self.enumeration(of);
            }
        }
    }

    fn message(&mut self, message: &Message) {
        self.body(&format!("message {}", message.name), message);
    }

    fn body(&mut self, head: &str, message: &Message) {
        self.block(head, |page| {
            page.part(&message.reserved, |page, values| page.reserved(values));
            page.part(&message.options, Page::option);
            page.part(&message.fields, Page::field);
            page.part(&message.oneofs, Page::oneof);
            page.part(&message.groups, Page::group);
            page.part(&message.extensions, Page::extensions);
            page.part(&message.extends, Page::extend);
            page.types(&message.types);
        });
    }

    fn oneof(&mut self, oneof: &Oneof) {
        self.block(&format!("oneof {}", oneof.name), |page| {
            page.part(&oneof.options, Page::option);
            page.part(&oneof.fields, Page::field);
            page.part(&oneof.groups, Page::group);
        });
    }

    fn group(&mut self, group: &Group) {
        let label = group.label.map_or("", Label::word);
        let Group { number, options, message, .. } = group;
        let head = format!("{label}group {} = {number}{}", message.name, in_brackets(options));
        self.body(&head, message);
    }

    fn extend(&mut self, extend: &Extend) {
        let head = format!("extend {}", extend.name);
        self.block(&head, |page| {
            page.part(&extend.fields, Page::field);
            page.part(&extend.groups, Page::group);
        });
    }

    fn enumeration(&mut self, of: &Enum) {
        self.block(&format!("enum {}", of.name), |page| {
            page.part(&of.reserved, |page, values| page.reserved(values));
            if of.reserved.is_empty() && !(of.options.is_empty() && of.constants.is_empty()) {
                page.gap();
            }
            of.options.iter().for_each(|option| page.option(option));
            of.constants.iter().for_each(|constant| page.constant(constant));
        });
    }

    fn constant(&mut self, constant: &Constant) {
        let Constant { name, number, options } = constant;
        self.line(&format!("{name} = {number}{};", in_brackets(options)));
    }

    fn service(&mut self, service: &Service) {
        self.block(&format!("service {}", service.name), |page| {
            page.part(&service.options, Page::option);
            page.part(&service.calls, Page::call);
        });
    }

    fn call(&mut self, call: &Call) {
        let stream = |streams| if streams { "stream " } else { "" };
        let mut text = format!(
            "rpc {} ({}{}) returns ({}{})",
            call.name,
            stream(call.request_streams),
            call.request,
            stream(call.response_streams),
            call.response
        );
        if !call.options.is_empty() {
            let options =
                call.options.iter().map(|option| format!("option {};\n", setting(option)));
            let _ = write!(text, " {{\n{}}}", indented(&options.collect::<String>()));
        }
        text.push(';');
        self.line(&text);
    }

    fn reserved(&mut self, values: &[Reserved]) {
        self.line(&format!("reserved {};", numbers(values)));
    }

    fn extensions(&mut self, extensions: &Extensions) {
        let options = in_brackets(&extensions.options);
        self.line(&format!("extensions {}{options};", numbers(&extensions.numbers)));
    }

    fn option(&mut self, option: &Setting) {
        self.line(&format!("option {};", setting(option)));
    }

    fn field(&mut self, field: &Field) {
        let label = field.label.map_or("", Label::word);
        let Field { kind, name, number, .. } = field;
        let options = in_brackets(&field.all_options());
        self.line(&match kind {
            Kind::Named(kind) => format!("{label}{kind} {name} = {number}{options};"),
            Kind::Map(key, value) => {
                format!("{label}map<{key}, {value}> {name} = {number}{options};")
            }
        });
    }
}

impl Label {
    fn word(self) -> &'static str {
        match self {
            Label::Required => "required ",
            Label::Optional => "optional ",
            Label::Repeated => "repeated ",
        }
    }
}

fn numbers(values: &[Reserved]) -> String {
    let value = |value: &Reserved| match value {
        Reserved::Name(name) => format!("\"{name}\""),
        Reserved::Number(number) => number.to_string(),
        Reserved::Range(first, last) if *last >= MAX_NUMBER => format!("{first} to max"),
        Reserved::Range(first, last) => format!("{first} to {last}"),
    };
    values.iter().map(value).collect::<Vec<_>>().join(", ")
}

/// Formats a field's options: a single one inline, several on a line each.
fn in_brackets(options: &[Setting]) -> String {
    match options {
        [] => String::new(),
        [one] => format!(" [{}]", setting(one)),
        many => format!(" [\n{}]", lines(many.iter().map(setting))),
    }
}

fn setting(option: &Setting) -> String {
    let name = if option.is_custom { format!("({})", option.name) } else { option.name.clone() };
    match &option.value {
        Value::Part(part) => format!("{name}.{}", setting(part)),
        Value::List(values) if values.len() == 1 => format!("{name} = [{}]", value(&values[0])),
        other => format!("{name} = {}", value(other)),
    }
}

fn value(of: &Value) -> String {
    match of {
        Value::Text(text) => format!("\"{}\"", escaped(text)),
        Value::Word(word) => word.clone(),
        Value::Map(map) => {
            format!(
                "{{\n{}}}",
                lines(map.iter().map(|(name, of)| format!("{name}: {}", value(of))))
            )
        }
        Value::List(values) => format!("[\n{}]", lines(values.iter().map(value))),
        Value::Part(part) => setting(part),
    }
}

/// Formats items on a line each, indented, with commas between them.
fn lines(things: impl Iterator<Item = String>) -> String {
    let things: Vec<_> = things.collect();
    if things.is_empty() { String::new() } else { indented(&things.join(",\n")) }
}

fn indented(text: &str) -> String {
    text.trim_end_matches('\n').split('\n').map(|line| format!("  {line}\n")).collect()
}

fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        let letter = match c {
            '\u{7}' => 'a',
            '\u{8}' => 'b',
            '\u{c}' => 'f',
            '\n' => 'n',
            '\r' => 'r',
            '\t' => 't',
            '\u{b}' => 'v',
            '\\' | '\'' | '"' => c,
            _ => {
                out.push(c);
                continue;
            }
        };
        out.push('\\');
        out.push(letter);
    }
    out
}
