//! Walks over the tokens of a statement.

use super::tokens::Token;

pub(super) struct Cursor {
    tokens: Vec<Token>,
    at: usize,
}

impl Cursor {
    pub(super) fn new(tokens: Vec<Token>) -> Self {
        Cursor { tokens, at: 0 }
    }

    pub(super) fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.at)
    }

    pub(super) fn next(&mut self) -> Option<Token> {
        let token = self.tokens.get(self.at).cloned();
        self.at += 1;
        token
    }

    /// Returns whether the token `ahead` places after the next one is one of these words.
    pub(super) fn has(&self, ahead: usize, words: &[&str]) -> bool {
        let token = self.tokens.get(self.at + ahead);
        token.is_some_and(|token| words.iter().any(|word| token.is(word)))
    }

    pub(super) fn is_at(&self, sign: char) -> bool {
        self.peek() == Some(&Token::Sign(sign))
    }

    /// Returns whether an item of a list ends here.
    pub(super) fn is_item_end(&self) -> bool {
        matches!(self.peek(), None | Some(Token::Sign(',' | ')' | ';')))
    }

    /// Returns whether a keyword is among the remaining tokens.
    pub(super) fn has_later(&self, word: &str) -> bool {
        let rest = self.tokens.get(self.at.saturating_sub(1)..).unwrap_or_default();
        // After a dot, a reserved word is an identifier.
        rest.windows(2).any(|pair| pair[1].is(word) && pair[0] != Token::Sign('.'))
    }

    /// Takes one of these words if it is the next.
    pub(super) fn take_any(&mut self, words: &[&str]) -> bool {
        words.iter().any(|word| self.take(word))
    }

    /// Skips a token, or brackets with their contents.
    pub(super) fn skip(&mut self) {
        if self.is_at('(') { self.skip_brackets() } else { self.at += 1 }
    }

    /// Takes a word if it is the next.
    pub(super) fn take(&mut self, word: &str) -> bool {
        let is = self.peek().is_some_and(|token| token.is(word));
        self.at += usize::from(is);
        is
    }

    /// Takes several words if they are the next.
    pub(super) fn take_all(&mut self, words: &[&str]) -> bool {
        let tokens = self.tokens.get(self.at..self.at + words.len()).unwrap_or_default();
        let are =
            !tokens.is_empty() && tokens.iter().zip(words).all(|(token, word)| token.is(word));
        self.at += if are { words.len() } else { 0 };
        are
    }

    pub(super) fn sign(&mut self, sign: char) -> bool {
        let is = self.peek() == Some(&Token::Sign(sign));
        self.at += usize::from(is);
        is
    }

    pub(super) fn word(&mut self) -> Option<String> {
        match self.next()? {
            Token::Word(word) => Some(word),
            _ => None,
        }
    }

    /// Takes a name, with or without quotes.
    pub(super) fn name(&mut self) -> Option<String> {
        match self.next()? {
            Token::Word(name) | Token::Name(name) | Token::Text(name) => Some(name),
            Token::Number(_) | Token::Sign(_) => None,
        }
    }

    /// Takes a name that may have the database before it.
    pub(super) fn table(&mut self) -> Option<(Option<String>, String)> {
        let first = self.name()?;
        if self.sign('.') { Some((Some(first), self.name()?)) } else { Some((None, first)) }
    }

    /// Takes a string literal if it is the next. Adjacent literals are one.
    pub(super) fn text(&mut self) -> Option<String> {
        let mut joined: Option<String> = None;
        while let Some(Token::Text(text)) = self.tokens.get(self.at) {
            joined.get_or_insert_default().push_str(text);
            self.at += 1;
        }
        joined
    }

    /// Takes the value of an option, in lower case.
    pub(super) fn option_value(&mut self) -> Option<String> {
        self.sign('=');
        self.name().map(|value| value.to_lowercase())
    }

    pub(super) fn number(&mut self) -> Option<String> {
        match self.next()? {
            Token::Number(number) => Some(number),
            _ => None,
        }
    }

    /// Passes over brackets with all that is in them, if they come next.
    pub(super) fn skip_brackets(&mut self) {
        if self.peek() != Some(&Token::Sign('(')) {
            return;
        }
        let mut depth = 0usize;
        while let Some(token) = self.next() {
            match token {
                Token::Sign('(') => depth += 1,
                Token::Sign(')') if depth == 1 => return,
                Token::Sign(')') => depth -= 1,
                _ => {}
            }
        }
    }

    /// Passes over what comes before the next comma or closing bracket on this level.
    pub(super) fn skip_item(&mut self) {
        while let Some(token) = self.peek() {
            match token {
                Token::Sign(',' | ')' | ';') => return,
                Token::Sign('(') => self.skip_brackets(),
                _ => self.at += 1,
            }
        }
    }
}
