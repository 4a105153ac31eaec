/** Takes chunks of `metadata.size` points and logs them. */
export class Chunks {
  async work(task) {
    for await (const { start, end } of task.chunks(task.metadata.size)) task.log(`${start}-${end}`);
  }
}
