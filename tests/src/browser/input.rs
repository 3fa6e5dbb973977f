//! Input from the keyboard and the mouse, which a page cannot tell from a person's.

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Browser, TIMEOUT};

/// The protocol's bit for the Control key.
const CONTROL: u8 = 2;

/// Clears `clickTarget` once a click reaches that element, and cancels a click on any other.
const CLICK_GUARD: &str = "addEventListener('click', window.clickGuard ??= (event) => { \
    if (!window.clickTarget || !event.isTrusted) return; \
    if (clickTarget.contains(event.target)) window.clickTarget = null; \
    else { event.preventDefault(); event.stopImmediatePropagation(); } }, true)";

impl Browser {
    /// Presses and releases a key, such as `j`, `?`, `Enter`, `Escape`, `ArrowDown` or `Ctrl-k`.
    pub fn press(&mut self, key: &str) {
        let (modifiers, key) = key.strip_prefix("Ctrl-").map_or((0, key), |key| (CONTROL, key));
        let (code, text) = match key {
            "Backspace" => (8, ""),
            "Tab" => (9, ""),
            "Enter" => (13, "\r"),
            "Escape" => (27, ""),
            "ArrowUp" => (38, ""),
            "ArrowDown" => (40, ""),
            _ => {
                let letter = key.bytes().next().filter(u8::is_ascii_alphanumeric);
                (letter.unwrap_or_default().to_ascii_uppercase(), key)
            }
        };
        let text = if modifiers == 0 { text } else { "" };
        for (kind, text) in [("keyDown", text), ("keyUp", "")] {
            let event = json!({
                "type": kind, "key": key, "text": text, "windowsVirtualKeyCode": code,
                "modifiers": modifiers,
            });
            self.send_command("Input.dispatchKeyEvent", event);
        }
    }

    /// Types a text, key by key.
    pub fn type_text(&mut self, text: &str) {
        for letter in text.chars() {
            self.press(&letter.to_string());
        }
    }

    /// Scrolls to the first displayed element that matches a selector, and clicks its middle.
    /// The click is repeated if a live update has moved the element away from it.
    ///
    /// # Panics
    /// When no such element appears, or another one covers it.
    pub fn click(&mut self, selector: &str) {
        let element = format!(
            "[...document.querySelectorAll({})].find((it) => it.checkVisibility())",
            json!(selector)
        );
        let since = Instant::now();
        loop {
            self.wait_for(&format!("Boolean({element})"));
            let point = self.run(&format!(
                "{{ const it = {element}; \
                 it?.scrollIntoView({{block: 'center', inline: 'nearest', behavior: 'instant'}}); \
                 const box = it?.getClientRects()[0]; \
                 box && [box.x + box.width / 2, box.y + box.height / 2] }}"
            ));
            // A live update may move the element, and hovering may reveal it.
            if !point.is_null() {
                self.send_mouse_event("mouseMoved", "none", &point);
                if self.try_click(&element, &point) {
                    return;
                }
            }
            assert!(since.elapsed() < TIMEOUT, "{selector} is covered at {point}");
        }
    }

    /// Clicks a point if an element is there. Returns whether the click has reached the element.
    fn try_click(&mut self, element: &str, point: &Value) -> bool {
        let aim = format!(
            "{CLICK_GUARD}; window.clickTarget = {element}; \
             clickTarget?.contains(document.elementFromPoint(...{point}))"
        );
        if self.run(&aim) == true {
            self.send_mouse_event("mousePressed", "left", point);
            self.send_mouse_event("mouseReleased", "left", point);
            // If the click has led to another page, that page has no target.
            return self.run("Boolean(window.clickTarget)").as_bool() != Some(true);
        }
        false
    }

    fn send_mouse_event(&mut self, kind: &str, button: &str, point: &Value) {
        let event =
            json!({"type": kind, "x": point[0], "y": point[1], "button": button, "clickCount": 1});
        self.send_command("Input.dispatchMouseEvent", event);
    }
}
