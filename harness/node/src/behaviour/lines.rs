//! Splits the output of a command into lines.

/// A longer line is split.
const LINE_BYTES_MAX: usize = 16 << 10;

/// Passes on each line of an output, with its line break. Dropping it passes on a last line that has none.
pub(crate) struct Lines {
    partial: Vec<u8>,
    on_line: Box<dyn FnMut(&str) + Send>,
}

impl Lines {
    pub(crate) fn new(on_line: impl FnMut(&str) + Send + 'static) -> Self {
        Self { partial: Vec::new(), on_line: Box::new(on_line) }
    }

    pub(crate) fn write(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let fitting = &bytes[..bytes.len().min(LINE_BYTES_MAX - self.partial.len())];
            let length = fitting.iter().position(|byte| *byte == b'\n').map_or(fitting.len(), |at| at + 1);
            self.partial.extend_from_slice(&bytes[..length]);
            bytes = &bytes[length..];

            if self.partial.ends_with(b"\n") || self.partial.len() == LINE_BYTES_MAX {
                self.flush();
            }
        }
    }

    fn flush(&mut self) {
        if !self.partial.is_empty() {
            (self.on_line)(&String::from_utf8_lossy(&self.partial));
            self.partial.clear();
        }
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        self.flush();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_do_not_depend_on_where_a_write_ends() {
        let long = "x".repeat(LINE_BYTES_MAX);
        for size in [1, 7, 2 * LINE_BYTES_MAX] {
            let (sender, received) = std::sync::mpsc::channel();
            let mut lines = Lines::new(move |line| sender.send(line.to_owned()).expect("it is open"));
            format!("größer\n\n{long}y\nrest").as_bytes().chunks(size).for_each(|part| lines.write(part));
            drop(lines);

            assert_eq!(Vec::from_iter(received), ["größer\n", "\n", &long, "y\n", "rest"]);
        }
    }
}
