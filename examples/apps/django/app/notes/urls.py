from django.forms import model_to_dict
from django.http import JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path

from .models import Note
from .tasks import count_words


def all_notes(request):
    return JsonResponse({"numbers": list(Note.objects.values_list("number", flat=True))})


def one_note(request, number):
    if request.method == "POST":
        Note(number=number, text=request.body.decode()).save()
        count_words.delay(number)
    return JsonResponse(model_to_dict(get_object_or_404(Note, number=number)))


urlpatterns = [path("notes/", all_notes), path("notes/<int:number>", one_note)]
