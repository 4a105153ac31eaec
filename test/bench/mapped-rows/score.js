// biome-ignore lint/style/noDefaultExport: the function of a job is the default export of its file.
export default (row) => ({ id: row.id, score: row.name.length + row.amount / 2 });
