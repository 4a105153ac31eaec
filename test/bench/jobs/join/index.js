// A broadcast join.
export class Client {
  async work(task) {
    const customers = await task.lookup('customers', 'customer');
    for await (const { row } of task.rows()) {
      const { name, country } = customers.get(row.customer);
      await task.emit({ id: row.id, name, country, cents: row.cents });
    }
  }
}

export class Master {
  broadcastTables() {
    return { customers: 'table' };
  }
}
