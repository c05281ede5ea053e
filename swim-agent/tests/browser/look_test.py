"""Tests of the page in a real browser: appearance and accessibility."""

import unittest

from selenium.webdriver.common.keys import Keys

from support import PageTest, until


# Returns the number of visible texts, and those whose contrast by WCAG 2 is below 4.5.
CONTRAST = """
const parse = (color) => {
  const [r, g, b, a = 1] = color.match(/[\\d.]+/g).map(Number);
  return color.startsWith('color(srgb') ? [r * 255, g * 255, b * 255, a] : [r, g, b, a];
};
const over = ([r, g, b, a], [x, y, z]) => [r * a + x * (1 - a), g * a + y * (1 - a), b * a + z * (1 - a), 1];
const behind = (element) => {
  const layers = [];
  for (let at = element; at !== null; at = at.parentElement) {
    layers.push(parse(getComputedStyle(at).backgroundColor));
    if (layers.at(-1)[3] === 1) break;
  }
  return layers.reduceRight((below, layer) => over(layer, below), [255, 255, 255, 1]);
};
const light = ([r, g, b]) => {
  const [x, y, z] = [r, g, b].map((v) => v / 255).map((v) => (v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4));
  return 0.2126 * x + 0.7152 * y + 0.0722 * z;
};
const low = [];
const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
let texts = 0;
while (walker.nextNode()) {
  const element = walker.currentNode.parentElement;
  if (walker.currentNode.textContent.trim() === '' || !element.checkVisibility() || element.closest('.visually-hidden, :disabled, noscript')) continue;
  texts += 1;
  const back = behind(element);
  const fore = over(parse(getComputedStyle(element).color), back);
  const [a, b] = [light(fore), light(back)].sort((x, y) => y - x);
  const contrast = (a + 0.05) / (b + 0.05);
  if (contrast < 4.5) low.push(`${contrast.toFixed(2)}: ${walker.currentNode.textContent.trim()} (${element.className || element.tagName})`);
}
return [texts, low];
"""

# Returns the mistakes in the structure of the page that would mislead a screen reader.
STRUCTURE = """
const wrong = [];
const all = (selector) => [...document.querySelectorAll(selector)];
const ids = all('[id]').map((element) => element.id);
for (const id of ids) if (ids.filter((other) => other === id).length > 1) wrong.push(`two of #${id}`);
for (const element of all('[aria-labelledby], [aria-describedby]')) {
  for (const name of ['aria-labelledby', 'aria-describedby']) {
    for (const id of (element.getAttribute(name) ?? '').split(' ').filter((id) => id !== '')) {
      if (document.getElementById(id) === null) wrong.push(`${name} without a target: ${id}`);
    }
  }
}
for (const element of all('button')) {
  if (element.textContent.trim() === '' && !element.ariaLabel) wrong.push(`a button without a name: ${element.outerHTML}`);
}
for (const element of all('input')) {
  if (!element.ariaLabel && element.labels.length === 0) wrong.push(`a field without a label: ${element.id}`);
}
for (const element of all('img')) if (!element.hasAttribute('alt')) wrong.push('an image without alt');
for (const element of all('svg')) {
  if (element.getAttribute('role') !== 'img' || element.querySelector('title')?.textContent === '' || element.querySelector('desc')?.textContent === '') wrong.push('a plot without a text');
}
for (const element of all('th')) if (!element.scope) wrong.push(`a header without scope: ${element.textContent}`);
for (const selector of ['header', 'main', 'h1', 'table caption', 'nav[aria-label]', '[role=search][aria-label]', '[aria-live=polite]']) {
  if (all(selector).length !== 1) wrong.push(`${all(selector).length} of ${selector}`);
}
for (const element of all('section')) if (!element.hasAttribute('aria-labelledby') && !element.closest('dialog')) wrong.push('a section without a name');
let level = 0;
for (const heading of all('h1, h2, h3')) {
  const now = Number(heading.tagName[1]);
  if (now > level + 1 && !heading.closest('dialog')) wrong.push(`${heading.textContent} skips a level`);
  level = now;
}
if (document.documentElement.lang !== 'en') wrong.push('no language');
for (const element of all('[tabindex]')) if (element.tabIndex > 0) wrong.push('an order of its own');
return wrong;
"""

# Returns the number of lines of each element that a selector matches.
LINES = """
return [...document.querySelectorAll(arguments[0])].map((element) => {
  const range = document.createRange();
  range.selectNodeContents(element);
  return new Set([...range.getClientRects()].map(({ top }) => Math.round(top))).size;
});
"""


class Looks(PageTest):
    def full(self):
        """Opens a page that shows members of every state, events and plots."""
        a, *others = self.cluster("a", "b", "c", "d" * 200)
        self.open(a)
        until("all members are rows", lambda: len(self.rows()) == 4)
        # Services in all colours, with texts that are too long for any screen.
        others[2].swim("service", "add", "s" * 200, f"--id={'i' * 128}", f"--tag={'t' * 500}", "--check-ttl=1h")
        others[2].swim("service", "warn", "i" * 128, f"--output={'o' * 500}")
        a.swim("service", "add", "db", "--port=1", f"--address={'h' * 60}.example")
        a.swim("service", "add", "old", "--port=1")
        a.swim("service", "maintenance", "old", "on", "--reason=replaced")
        until("the services are there", lambda: all(word in self.text("#services") for word in ["ooo", "replaced"]))
        others[0].end()
        others[1].swim("leave")
        long = "x" * 150
        others[2].swim("meta", "set", f"{long}={long}")
        a.swim("event", long, long)
        states = ["dead", "alive", "alive", "left"]
        until("one is dead", lambda: [row.split(":")[1] for row in self.rows()] == states)
        until("plots are drawn", lambda: self.text("svg desc").startswith("Now"))
        until("the event is there", lambda: long in self.text("#events"))

    def test_page_is_readable_in_both_themes(self):
        self.full()
        for scheme in ["light", "dark"]:
            self.prefer(scheme=scheme)
            self.check_contrast(scheme)
            self.picture(f"page-{scheme}")
            self.one("#rows tr:nth-child(2) a").click()
            until("the details are there", lambda: "History" in self.one("#detail").text)
            self.check_contrast(f"{scheme}, details")
            self.assertEqual(self.js(STRUCTURE), [])
            self.picture(f"detail-{scheme}")
            self.close_details()

    def check_contrast(self, what):
        texts, low = self.js(CONTRAST)
        self.assertGreater(texts, 50)
        self.assertEqual(low, [], what)

    def test_theme_follows_the_system_until_one_is_chosen(self):
        a = self.agent("a")
        self.open(a)
        back = "return getComputedStyle(document.body).backgroundColor"
        light = self.js(back)
        self.prefer(scheme="dark")
        dark = self.js(back)
        self.assertNotEqual(light, dark)
        button = self.one("#theme")
        self.assertEqual(button.text, "Theme: system")
        button.click()
        self.assertEqual((button.text, self.js(back)), ("Theme: light", light))
        self.driver.refresh()
        self.assertEqual(self.js(back), light, "the choice is kept")
        self.one("#theme").click()
        self.prefer(scheme="light")
        self.assertEqual((self.text("#theme"), self.js(back)), ("Theme: dark", dark))
        self.one("#theme").click()
        self.assertEqual(self.js(back), light)

    def test_page_fits_narrow_screens(self):
        self.full()
        for width in [360, 320, 600, 768, 900, 1030, 1152, 1280, 1362, 1440]:
            self.emulate(width, 780)
            # A long name is shown completely when it has the keyboard focus.
            self.one("#rows tr:nth-child(2) a").send_keys(Keys.ARROW_DOWN)
            self.assertEqual(self.js("return document.activeElement.querySelector('.short').checkVisibility()"), False)
            wide = self.js("return document.documentElement.scrollWidth")
            self.assertLessEqual(wide, width)
            beyond = self.js("""return [...document.querySelectorAll('body *:not(.skip, .visually-hidden)')].filter((element) =>
                element.checkVisibility() && element.getBoundingClientRect().right > innerWidth + 1).map((element) => element.outerHTML.slice(0, 80))""")
            self.assertEqual(beyond, [], f"at {width}")
            self.one("#rows tr:nth-child(2) a").click()
            until("the details are there", lambda: "History" in self.one("#detail").text)
            box = self.js("const box = document.querySelector('#detail').getBoundingClientRect(); return [box.left, box.right]")
            self.assertTrue(box[0] >= 0 and box[1] <= width, f"{box} at {width}")
            self.close_details()
        self.emulate(360, 780)
        for button in ["#theme", "#toggles button", "#head button"]:
            self.assertGreaterEqual(self.js("return document.querySelector(arguments[0]).offsetHeight", button), 24)

    def test_long_host_names_use_the_free_room(self) -> None:
        name = "web-1.eu-central-1.prod.example.com"
        a, b = self.cluster("a", name)
        b.swim("service", "add", "web", "--port=8080", f"--address={name}")
        self.open(a)
        self.until_rows("a:alive", f"{name}:alive")
        until("the service is there", lambda: name in self.text("#services"))
        for width in [1000, 1200, 1400, 1920]:
            self.emulate(width, 780)
            self.assertEqual(self.js(LINES, "#rows .name bdi, .instance bdi"), [1] * 4, width)
        self.picture("long-names")
        self.assertFalse(self.one("#head .metadata").is_displayed())
        b.swim("meta", "set", "role=web")
        until("the metadata has a column", self.one("#head .metadata").is_displayed)

    def test_phone_shows_members_without_scrolling(self) -> None:
        self.full()
        self.agents[0].swim("service", "maintenance", "old", "off")
        self.agents[0].swim("service", "add", "web", "--port=80", "--check-ttl=1h")
        self.agents[0].swim("service", "fail", "web")
        self.until_headline("failure", "1 member dead, 1 service instance failing, 1 service with a warning")
        until("the services are shown", lambda: self.one("#services").is_displayed())
        box_of = "return document.querySelector(arguments[0]).getBoundingClientRect()"
        # Small phones, without the height that the browser's own bars take.
        for width, height in [(320, 460), (360, 560)]:
            self.emulate(width, height)
            for selector in ["#headline", "#rows tr:nth-child(2)"]:
                box = self.js(box_of, selector)
                self.assertTrue(0 <= box["top"] < box["bottom"] <= height, (selector, width, box))
            self.picture(f"phone-{width}")
        self.one("#headline a").click()
        top = "return document.querySelector('#services').getBoundingClientRect().top"
        until("the headline leads to the services", lambda: abs(self.js(top)) < 100)

    def test_reduced_motion_stops_animations(self):
        a = self.agent("a")
        self.open(a)
        moving = "return document.getAnimations().length"
        self.assertGreater(self.js(moving), 0)
        self.prefer(motion="reduce")
        until("animations have stopped", lambda: self.js(moving) == 0)

    def test_plots_have_text_descriptions(self):
        a, _ = self.cluster("a", "b")
        self.open(a)
        until("samples are drawn", lambda: "Now: alive 2" in self.text("svg desc"))
        self.assertEqual(self.js("return [...document.querySelectorAll('svg title')].map((title) => title.textContent)"),
                         ["Members", "Messages", "Bytes"])
        self.assertRegex(self.text(".plot:nth-child(2) .legend"), r"sent [\d.]+/s.*received [\d.]+/s")


if __name__ == "__main__":
    unittest.main(verbosity=2)
