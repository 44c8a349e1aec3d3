"""What ``compileall`` is for modules, for the methods of dataclasses, which Python compiles anew in every process.

That is a quarter of a start, and ``script/test`` starts hundreds of processes of the product. Code is found
by its whole text, so what runs is the same. Run as a program, this file fills the store; benchmarks do not use it.
"""

import gc
import marshal
import os
import sys

STORE = os.path.join(sys.prefix, f"dataclasses.{sys.implementation.cache_tag}")


def use(known):
    import dataclasses

    def run(text, *scopes):
        if text not in known:
            known[text] = marshal.dumps(compile(text, "<string>", "exec"))
        exec(marshal.loads(known[text]), *scopes)

    dataclasses.exec = run


if __name__ == "__main__":
    use(found := {})
    from clussvc.resources.types.catalogue import built_in_declarations

    built_in_declarations()
    for name in ("assembly", "main", "monitor_main"):
        __import__(f"clussvc.service.{name}")
    __import__("clussvc.balancer.main")
    with open(f"{STORE}.{os.getpid()}", "wb") as file:
        marshal.dump(found, file)
    os.replace(file.name, STORE)
elif os.path.exists(STORE) and any(word.startswith(("clussvc.", "tests.preloaded")) for word in sys.orig_argv[:3]):
    gc.set_threshold(100_000)  # What is loaded is no garbage, and searching it is a tenth of a start.
    with open(STORE, "rb") as file:
        use(marshal.loads(file.read()))
    # Only benchmarks need it and no installation has it, but structlog loads it wherever it is.
    sys.modules["rich"] = None
