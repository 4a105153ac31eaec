def count(row):
    return {"words": len(row["text"].split())}
