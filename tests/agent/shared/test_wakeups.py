"""What other threads ask of an event loop: in order, with one wake-up for what comes together, and never lost."""

import asyncio
import threading

from agent.shared.wakeups import Wakeups, wakeups_of


async def test_calls_of_a_thread_are_made_in_order():
    """A thread that asks while the loop looks is heard all the same."""
    made = []

    wakeups = wakeups_of(asyncio.get_running_loop())
    assert wakeups is wakeups_of(asyncio.get_running_loop())
    done = asyncio.Event()

    def ask():
        for number in range(2_000):
            wakeups.post(lambda number=number: made.append(number))
        wakeups.post(done.set)

    thread = threading.Thread(target=ask)
    thread.start()
    await asyncio.wait_for(done.wait(), 10)
    thread.join()

    assert list(range(2_000)) == made


async def test_what_is_asked_together_wakes_the_loop_once():
    """Ten calls before the loop looks, one of which fails: one wake-up, nine results, and the loop's handler told."""
    made, wakeups_made, told = [], [], []

    loop = asyncio.get_running_loop()
    loop.set_exception_handler(lambda _loop, context: told.append(context["exception"]))
    threadsafe = loop.call_soon_threadsafe
    loop.call_soon_threadsafe = lambda *call: wakeups_made.append(threadsafe(*call))
    wakeups = Wakeups(loop)
    for number in range(10):
        wakeups.post(lambda number=number: made.append(1 / (number - 4)))
    await asyncio.sleep(0.01)

    assert 1 == len(wakeups_made)
    assert 9 == len(made)
    assert [ZeroDivisionError] == [type(error) for error in told]


def test_a_closed_loop_is_asked_nothing():
    """The Raft thread may outlive the loop by a moment."""
    loop = asyncio.new_event_loop()
    wakeups = wakeups_of(loop)
    loop.close()

    wakeups.post(lambda: None)
