//! Headless Chromium, driven through the WebDriver protocol.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

/// Sends one request, and returns the status and the body. `headers` may replace `Host`.
pub(crate) fn http(host: &str, request: &str, headers: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(host).expect("it listens");
    let host = if headers.contains("Host:") { String::new() } else { format!("Host: {host}\r\n") };
    let text = format!("{request} HTTP/1.1\r\n{host}{headers}Content-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(text.as_bytes()).expect("it is sent");
    let mut reader = BufReader::new(stream);
    let head: Vec<String> =
        (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length =
        head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length:")?.trim().parse().ok());
    (
        head[0][9..12].parse().expect("a status"),
        std::io::read_to_string(reader.take(length.unwrap_or(0))).expect("a text"),
    )
}

pub(crate) struct Browser {
    driver: Child,
    host: String,
    session: String,
}

impl Browser {
    pub(crate) fn open(url: &str) -> Self {
        let driver = Command::new("chromedriver").arg("--port=0").stdout(Stdio::piped()).spawn();
        let mut browser = Self {
            driver: driver.expect("chromium-driver is installed"),
            host: String::new(),
            session: "/session".to_owned(),
        };
        let mut lines =
            BufReader::new(browser.driver.stdout.as_mut().expect("a pipe")).lines().map_while(Result::ok);
        let port = lines.find_map(|line| Some(line.split_once("successfully on port ")?.1.replace('.', "")));
        browser.host = format!("127.0.0.1:{}", port.expect("it starts"));
        let args = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--window-size=1400,1000",
        ];
        let wishes = json!({ "goog:chromeOptions": { "args": args }, "timeouts": { "implicit": 45_000 } });
        let session = browser.post("", &json!({ "capabilities": { "alwaysMatch": wishes } }));
        browser.session += &format!("/{}", session["sessionId"].as_str().expect("an id"));
        browser.post("/url", &json!({ "url": url }));
        browser
    }

    #[track_caller]
    pub(crate) fn post(&self, path: &str, body: &Value) -> Value {
        let (status, reply) =
            http(&self.host, &format!("POST {}{path}", self.session), "", &body.to_string());
        assert!(
            status == 200,
            "{path} {body}: {reply:.300}\n{}",
            http(&self.host, &format!("GET {}/source", self.session), "", "").1
        );
        serde_json::from_str::<Value>(&reply).expect("JSON")["value"].take()
    }

    /// Waits for an element, by XPath if that starts with `/`, and otherwise by CSS. Returns its path.
    #[track_caller]
    pub(crate) fn find(&self, selector: &str) -> String {
        let using = if selector.starts_with('/') { "xpath" } else { "css selector" };
        let found = self.post("/element", &json!({ "using": using, "value": selector }));
        format!(
            "/element/{}",
            found.as_object().and_then(|found| found.values().next()?.as_str()).expect("an id")
        )
    }

    /// Waits until the element with this id contains a text.
    #[track_caller]
    pub(crate) fn sees(&self, id: &str, text: &str) {
        self.find(&format!("//*[@id='{id}'][contains(., '{text}')]"));
    }

    /// Types into an element.
    #[track_caller]
    pub(crate) fn keys(&self, selector: &str, keys: &str) {
        self.post(&format!("{}/value", self.find(selector)), &json!({ "text": keys }));
    }

    /// Presses Enter on a button or link, so that all tests also show that the keyboard is enough.
    #[track_caller]
    pub(crate) fn press(&self, selector: &str) {
        self.keys(selector, "\u{e007}");
    }

    pub(crate) fn evaluate(&self, expression: &str) -> Value {
        self.post("/execute/sync", &json!({ "script": format!("return {expression}"), "args": [] }))
    }

    /// The page fits a phone and a wide screen, its controls have labels, and nothing has logged an error.
    #[track_caller]
    pub(crate) fn assert_sound(&self) {
        for width in [400, 2_000] {
            let params = json!({ "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false });
            self.post(
                "/goog/cdp/execute",
                &json!({ "cmd": "Emulation.setDeviceMetricsOverride", "params": params }),
            );
            assert_eq!(
                self.evaluate("document.documentElement.scrollWidth <= innerWidth"),
                true,
                "at {width} px"
            );
        }
        let unlabelled = "[...document.querySelectorAll('input:not([type=hidden]), select')].filter(it => !it.ariaLabel && !it.labels.length).length";
        assert_eq!(self.evaluate(unlabelled), 0);
        assert_eq!(self.post("/se/log", &json!({ "type": "browser" })), json!([]));
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        http(&self.host, &format!("DELETE {}", self.session), "", "");
        let _ = self.driver.kill().and_then(|()| self.driver.wait());
    }
}
