"""The process in which a node runs a function that was sent with a job. Its other side is src/worker/jobhost/function/python-process.ts.

main.py starts it. serve.py imports the function (loader.py), reads series of calls from the channel (channel.py), and makes them
(series.py) in threads or in an event loop.
"""
