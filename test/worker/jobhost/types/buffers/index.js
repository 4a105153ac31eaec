/** Has a logger that writes its buffer only when the thread exits. */
export class Buffers {
  async work(task) {
    const { throws, hangs } = task.metadata;
    process.once('exit', (code) => {
      while (hangs);
      task.log(`exit ${code}: worked`);
    });
    if (throws) setInterval(() => {}, 1_000);
    for await (const _point of task.points()) {
      if (throws) throw new Error('declined');
      task.acknowledge();
    }
  }
}
