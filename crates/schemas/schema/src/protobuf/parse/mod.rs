//! Reads the text of a `.proto` file.

mod options;
mod reader;
mod types;

use std::collections::HashSet;

use super::elements::{Call, Definition, File, Service, Syntax};
use crate::Error;

use reader::Reader;

pub(super) const NO_EDITIONS: &str =
    "editions are not supported; use syntax = \"proto3\" or \"proto2\"";

pub(super) fn parse(text: &str) -> Result<File, Error> {
    let mut parser = Parser { reader: Reader::new(text), syntax: None, depth: 0 };
    parser.file()
}

struct Parser<'a> {
    reader: Reader<'a>,
    syntax: Option<Syntax>,
    /// The nesting depth of messages and option values.
    depth: usize,
}

impl Parser<'_> {
    fn file(&mut self) -> Result<File, Error> {
        let mut file = File::default();
        let mut names = HashSet::new();
        let mut is_first = true;
        while !self.reader.at_end()? {
            if self.reader.take(';')? {
                continue;
            }
            let start = self.reader.next_offset();
            let word = self.reader.word()?;
            match word {
                "syntax" if !is_first => {
                    let what = "\"syntax\" must be the first statement of the file";
                    return Err(self.reader.error_at(start, what));
                }
                "syntax" => self.syntax(&mut file)?,
                "edition" => return Err(self.reader.error_at(start, NO_EDITIONS)),
                "package" => {
                    file.package = Some(self.reader.name()?);
                    self.reader.require(';')?;
                }
                "import" => self.import(&mut file)?,
                "option" => file.options.push(self.option_statement()?),
                "message" | "enum" => {
                    let definition = if word == "message" {
                        Definition::Message(self.message()?.into())
                    } else {
                        Definition::Enum(self.enumeration()?.into())
                    };
                    if !names.insert(definition.name().to_owned()) {
                        let what = format!("'{}' is already defined", definition.name());
                        return Err(self.reader.error_at(start, what));
                    }
                    file.types.push(definition);
                }
                "extend" => file.extends.push(self.extend()?),
                "service" => file.services.push(self.service()?),
                _ => {
                    let what = format!("expected a statement such as \"message\", found '{word}'");
                    return Err(self.reader.error_at(start, what));
                }
            }
            is_first = false;
        }
        Ok(file)
    }

    fn syntax(&mut self, file: &mut File) -> Result<(), Error> {
        self.reader.require('=')?;
        let start = self.reader.next_offset();
        file.syntax = match self.reader.text()?.as_str() {
            "proto2" => Some(Syntax::Proto2),
            "proto3" => Some(Syntax::Proto3),
            other => {
                let what = format!("the syntax must be \"proto2\" or \"proto3\", not \"{other}\"");
                return Err(self.reader.error_at(start, what));
            }
        };
        self.syntax = file.syntax;
        self.reader.require(';')
    }

    /// Weak imports are read, but the registry does not keep them.
    fn import(&mut self, file: &mut File) -> Result<(), Error> {
        if self.reader.is_text()? {
            let path = self.reader.plain_text()?;
            file.imports.push(path);
        } else {
            let start = self.reader.next_offset();
            match self.reader.word()? {
                "public" => {
                    let path = self.reader.plain_text()?;
                    file.public_imports.push(path);
                }
                "weak" => drop(self.reader.text()?),
                _ => return Err(self.reader.error_at(start, "expected a path in quotes")),
            }
        }
        self.reader.require(';')
    }

    fn service(&mut self) -> Result<Service, Error> {
        let name = self.reader.word()?.to_owned();
        let mut service = Service { name, options: Vec::new(), calls: Vec::new() };
        self.reader.require('{')?;
        while !self.reader.take('}')? {
            if self.reader.take(';')? {
                continue;
            }
            let start = self.reader.next_offset();
            match self.reader.word()? {
                "option" => service.options.push(self.option_statement()?),
                "rpc" => service.calls.push(self.call()?),
                other => {
                    let what = format!("expected \"rpc\" or \"option\", found '{other}'");
                    return Err(self.reader.error_at(start, what));
                }
            }
        }
        Ok(service)
    }

    fn call(&mut self) -> Result<Call, Error> {
        let name = self.reader.word()?.to_owned();
        let (request, request_streams) = self.call_type()?;
        let start = self.reader.next_offset();
        if self.reader.word()? != "returns" {
            return Err(self.reader.error_at(start, "expected \"returns\""));
        }
        let (response, response_streams) = self.call_type()?;
        let mut options = Vec::new();
        if self.reader.take('{')? {
            while !self.reader.take('}')? {
                if self.reader.take(';')? {
                    continue;
                }
                let start = self.reader.next_offset();
                if self.reader.word()? != "option" {
                    return Err(self.reader.error_at(start, "expected \"option\""));
                }
                options.push(self.option_statement()?);
            }
        } else {
            self.reader.require(';')?;
        }
        Ok(Call { name, request, request_streams, response, response_streams, options })
    }

    fn call_type(&mut self) -> Result<(String, bool), Error> {
        self.reader.require('(')?;
        let mut word = self.reader.word()?;
        let streams = word == "stream" && !self.reader.is(')')?;
        if streams {
            word = self.reader.word()?;
        }
        self.reader.require(')')?;
        Ok((word.to_owned(), streams))
    }
}
