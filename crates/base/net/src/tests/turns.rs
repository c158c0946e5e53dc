//! A connection with much to send yields to the others of its thread.

use std::future::poll_fn;

use wire::{Frame, Piece};

use super::rig::{ECHO, FILE_LEN, on_both, request};
use crate::Limits;
use crate::output::Output;
use crate::turn::Turn;

#[test]
fn output_yields_when_its_turn_is_over_and_resumes_by_itself() {
    on_both(|rig| async move {
        let server = rig.serve(Limits::default()).await;
        let mut client = rig.connect(&server).await;
        let body = &rig.handler.file_content[..FILE_LEN];
        let head = Piece::Bytes(request(ECHO, body).split_to(8).freeze());
        let file = Piece::File(rig.handler.file.range(0, FILE_LEN as u64));
        let mut output = Output::default();
        output.push(Frame { pieces: vec![head, file] });
        let sending = poll_fn(|cx| {
            let (mut turn, mut writes) = (Turn { requests: 0, bytes: 1 << 20 }, 0);
            let sent = output.poll_send(cx, &mut client.writer, &mut turn, |_| writes += 1);
            assert!(writes <= 1, "{writes} writes");
            sent
        });
        sending.await.unwrap();
        assert!(client.reply().await.unwrap() == body);
    });
}
