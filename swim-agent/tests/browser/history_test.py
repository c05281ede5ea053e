"""Tests of the page in a real browser: past events, and from when they are complete."""

from __future__ import annotations

from support import PageTest, until

NOTE = "#events-complete"


class History(PageTest):
    def test_user_events_displace_no_death(self) -> None:
        a, b, _ = self.cluster("a", "b", "c")
        self.open(a)
        until("it is complete", lambda: "when the agent started" in self.text(NOTE))
        self.assertNotIn("missing", self.text(NOTE))
        b.end()
        until("the death is listed", lambda: "b died" in self.text("#events"))
        for _ in range(600):
            a.request("/v1/event", "POST", {"name": "purge"})
        a.swim("event", "last")
        # The second time, they are past events.
        for _ in range(2):
            until("the last one is listed", lambda: "last" in self.text("#events"))
            self.assertIn("b died", self.text("#events"))
            self.assertIn('"user" events are missing until', self.text(NOTE))
            self.driver.refresh()
        self.driver.get(f"{a.url}#member=b")
        self.until_details("b", "Complete since")
        self.assertNotIn('"user"', self.text("#detail [data-key=complete]"))
