"""The steps of a person at the console."""

from playwright.sync_api import expect

from .browser import WAIT_MS

MARKUP = '<img src=x onerror="document.title=1"><script>document.title=1</script>'

expect.set_options(timeout=WAIT_MS)


def press(within, name):
    within.get_by_role("button", name=name, exact=True).click()


def go(page, *links):
    for name in links:
        within = page.get_by_role(
            "banner" if name in ("Resources", "Administration", "Snapshots", "Topology") else "main"
        )
        within.get_by_role("link", name=name, exact=True).first.click()


def panel(page, title):
    return page.get_by_role("region", name=title, exact=True)


def snippet(within, title):
    return within.get_by_role("group", name=title, exact=True).locator("pre").text_content()


def fill(page, values):
    """Fills the open form by its labels, and returns its button."""
    dialog = page.get_by_role("dialog")
    button = dialog.locator("form > button")
    for label, value in values.items():
        expect(button).to_be_enabled()
        field = dialog.locator("form").get_by_label(label, exact=True)
        if isinstance(value, bool):
            field.set_checked(value)
        elif field.evaluate("(field) => field.tagName") == "SELECT":
            field.select_option(value)
        else:
            field.fill(str(value))
    expect(button).to_be_enabled()
    return button


def submit(page, values):
    """Returns the refusal, or nothing."""
    button = fill(page, values).element_handle()
    button.click()
    ended = """(button) => {
        const said = button.closest("dialog").querySelector(".problem").textContent;
        return (said || !button.isConnected) && [said];
    }"""
    return page.wait_for_function(ended, arg=button).json_value()[0]


def task(page, name, values=None):
    press(page, name)
    refusal = submit(page, values or {})
    assert not refusal, refusal


def begin_create(page, kind):
    press(page, "Create")
    page.get_by_role("dialog").get_by_label("Kind").select_option(kind)


def create(page, kind, name, values=None):
    begin_create(page, kind)
    refusal = submit(page, {"Name": name, **(values or {})})
    assert not refusal, refusal


def delete(page, name, values=None):
    go(page, "Resources", name)
    task(page, f"Delete: {name}", {f"Type {name} to confirm": name, **(values or {})})
    expect(panel(page, "Resources")).to_be_visible()
    expect(page.get_by_role("link", name=name, exact=True)).to_have_count(0)
