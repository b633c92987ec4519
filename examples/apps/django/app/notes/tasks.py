from celery import Celery

app = Celery("notes", broker="redis://redis")


@app.task
def count_words(number):
    from .models import Note  # The worker reads this file before it sets up Django.

    note = Note.objects.get(number=number)
    note.words = len(note.text.split())
    note.save(update_fields=["words"])
